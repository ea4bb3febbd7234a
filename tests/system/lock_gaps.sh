#!/usr/bin/env bash
# Locks that follow each other leave a gap for a move, and one that is held for good opens none.
# [lock-waits.md, LG1-LG3, LG6]
. "$(dirname "$0")/lib.sh"

# work KEY: takes the lock again and again, for $hold seconds, and notes each turn. A % in the key
# stands for a number.
work() {
    while [ -e "$work/busy" ]; do
        kvctl lock "${1/\%/$RANDOM}" --ttl 60s -- sleep "${hold:-0.2}" || echo "$1" >>"$work/failed"
        echo >>"$work/turns"
    done
}

has_turns() { [ "$(wc -l <"$work/turns")" -ge "$1" ]; }

# beside KEY COUNT: starts that many workers.
beside() {
    touch "$work/busy"
    : >"$work/turns"
    for _ in $(seq "$2"); do
        work "$1" &
        sleep "${apart:-0}"
    done
    await 90 has_turns 5
}

rest() {
    rm "$work/busy"
    wait
    same "failed locks" "" "$(cat "$work/failed" 2>/dev/null)"
}

other_partition() { echo $((3 - $(kvctl where '{t}/data' | cut -f2))); }

move() {
    local begin
    begin="$(now_ms)"
    expect 0 kvctl move --tag '{t}' --to "$(other_partition)" --yes --timeout 120s
    echo "  moved in $(($(now_ms) - begin)) ms"
}

start --nodes 3 --partitions 2 --tags
expect 0 kvctl put '{t}/data' 1

say "in a gap, --no-wait is refused or granted in time"
oldest="$(kvctl lock gap/a --ttl 1h)"
younger="$(kvctl lock gap/b --ttl 1h)"
for _ in 1 2 3; do expect 4 kvctl delete --prefix gap/ --atomic; done
expect 0 kvctl unlock "$oldest"
begin="$(now_ms)"
expect 4 kvctl lock gap/b --no-wait
if is_timed; then
    same "the refusal takes less than a second" 1 $(($(now_ms) - begin < 1000))
    expect 0 kvctl lock gap/c --no-wait --timeout 1s -- true
fi
expect 0 kvctl unlock "$younger"
if is_timed; then
    say "a strict gap holds the lock of a caller that would wait, and says why"
    youngest="$(kvctl lock gap/d --no-wait --ttl 1h)"
    expect 4 kvctl delete --prefix gap/ --atomic
    expect 0 curl --noproxy '*' -sS --json '{"key":"gap/e"}' -H 'Kv-Would-Wait: 1' "$(sed -n 's/^http //p' "$KV_CLUSTER/gate/addresses")/v1/locks"
    expect 0 jq -e '.error == "LOCKED" and (.text | test("a move or a range delete"))' <<<"$out"
    expect 0 kvctl unlock "$youngest"
fi
expect 0 kvctl delete --prefix gap/ --atomic

say "a tag moves beside a line"
beside '{t}/lock' 3
move

say "a repeated range delete passes beside it"
await 120 kvctl delete --prefix '{t}/l' --atomic
rest

say "a tag moves beside short locks that overlap"
beside '{t}/lock%' 4
move
rest

say "a tag moves beside long locks that overlap, and other locks do not wait for that"
hold="${KV_HOLD:-6}" apart="$(jq -n "${KV_HOLD:-6} / 4")" beside '{t}/lock%' 4
# try_beside MS ARGUMENT...: each such lock is granted within that time.
try_beside() {
    while [ -e "$work/busy" ]; do
        local begin
        begin="$(now_ms)"
        kvctl lock "${@:2}" -- true || echo "$*" >>"$work/failed"
        ! is_timed || (($(now_ms) - begin < $1)) || echo "slow: $*" >>"$work/failed"
        sleep 0.5
    done
}
try_beside 1000 '{other}/lock' --timeout 60s &
try_beside 3000 '{t}/try' --no-wait --timeout 60s &
try_beside 4500 '{t}/hasty' --timeout 4s &
move
rest

say "a lock that is held for good keeps the tag until it is unlocked, beside waiting candidates too"
token="$(kvctl lock '{t}/chair' --ttl 1h)"
beside '{t}/lock' 2
target="$(other_partition)"
kvctl move --tag '{t}' --to "$target" --yes --timeout 120s >/dev/null 2>&1 &
await 60 status_is '.findings | tostring | contains("move_blocked")'
await 60 has_turns 25
same "the tag stays" "$target" "$(other_partition)"
expect 0 kvctl unlock "$token"
has_moved() { [ "$(other_partition)" != "$target" ]; }
await 120 has_moved
rest
done_
