#!/usr/bin/env bash
# Locks of real processes: a client that is killed at any step delays others by its ttl and a second at most; one that was stopped and wakes
# up changes nothing; the wall clock may jump; 64 contenders have their turns alike.
. "$(dirname "$0")/lib.sh"

# Only for holders that are killed or stopped: a stall would cost the others their lock.
ttl_ms=1000
long_ms=60000

# prompt WHAT BEGIN: no more than ttl + 1 s have passed.
prompt() { kept_time "$1, others were delayed by" $(($(now_ms) - $2)) $((ttl_ms + 1000)); }

# held KEY: somebody holds it.
held() { kvctl locks -o json | jq -e --arg key "$1" 'any(.[]; .key == $key and .state == "held")' >/dev/null; }
waits() { kvctl locks -o json | jq -e --arg key "$1" 'any(.[]; .key == $key and .state == "waits")' >/dev/null; }
# A write waits in a leader's admission queue.
is_held_back() {
    for monitor in $(status_of '.nodes[].monitor'); do curl -fsS --noproxy '*' "$monitor/metrics"; done |
        grep '^kv_queue_bytes [1-9]' >/dev/null
}

# holder KEY COMMAND...: a process that holds it; its pid is in $holder.
holder() {
    local key="$1"
    shift
    kvctl lock "$key" --ttl "${ttl_ms}ms" -- "$@" &
    holder=$!
    await 30 held "$key"
}

# A command that runs until `let_go`.
stays=(sh -c 'until rm "$0" 2>/dev/null || ! [ -d "${0%/*}" ]; do sleep 0.05; done' "$work/go")
let_go() { touch "$work/go"; }

make_clock
LD_PRELOAD="$shim" start --nodes 3 --partitions 2

say "who has stopped waiting does not get the lock later"
token="$(kvctl lock wish --ttl 60s)"
kvctl lock wish --ttl 60s --timeout 60s -- true 2>/dev/null &
await 30 waits wish
kill -TERM $!
wait $!
kvctl lock wish --ttl 60s --timeout 300ms -- true 2>/dev/null
expect 0 kvctl unlock "$token"
expect 0 kvctl lock wish --timeout 30s -- true

say "a command runs under a lock, and its token is what counts"
expect 0 kvctl lock a b --ttl 60s -- sh -c 'kvctl put a 1 && kvctl mput a 2 b 3 && kvctl get b'
has "the command's output" 3 "$out"
expect 4 kvctl lock a -- kvctl put c 1
has "a key that is not held" LOCK_LOST "$err"
for words in "get b" "delete a b" "delete --prefix b"; do
    # shellcheck disable=SC2086 # words are wanted
    expect 4 kvctl lock a -- kvctl $words
    has "the way out of $words" "not cover the key 'b'" "$err"
    has "the way out of $words" "env -u KV_LOCK_TOKEN kvctl" "$err"
done
expect 0 kvctl lock a -- env -u KV_LOCK_TOKEN kvctl get b
expect 7 kvctl lock a -- sh -c 'exit 7'
expect 127 kvctl lock a -- "$work/nothing"
expect 2 kvctl lock -- true
expect 0 kvctl get a
same "what was written under the lock" 2 "$out"
expect 4 kvctl put a 9 --token 12345.0
expect 2 kvctl put a 9 --token x

say "others wait, or are told"
ttl_ms=$long_ms holder a "${stays[@]}"
expect 4 kvctl lock a --no-wait -- true
has "who would not wait" LOCKED "$err"
expect 4 kvctl put a 5 --no-wait
has "locks" held "$(kvctl locks)"
let_go
expect 0 kvctl put a 5
wait "$holder"
token="$(kvctl lock d --ttl 60s)"
expect 0 kvctl put d 1 --token "$token"
expect 0 kvctl unlock "$token"
expect 4 kvctl unlock "$token"
expect 4 kvctl put d 2 --token "$token"

say "behind an unlock the token has no effect any more, at once"
written=0
for _ in $(seq 30); do
    token="$(kvctl lock d e --ttl 60s)"
    kvctl unlock "$token"
    kvctl put e late --token "$token" 2>"$work/late" && written=$((written + 1))
done
same "writes behind an unlock" 0 "$written"

say "who gives up waiting is told why, and nothing was done"
ttl_ms=$long_ms holder d sleep 30
expect_soon 4 "'d' has been locked for" kvctl put d 3 --timeout 300ms
kill "$holder"
wait "$holder"
same "SIGTERM has reached the command" 143 $?
expect 0 kvctl get d
same "what was in the way of the lock was not written" 1 "$out"

say "with --no-strict, a cluster that is away for longer than the ttl takes no lock from its holder"
kvctl lock g --no-strict --ttl 3s -- sh -c "while ! [ -e $work/back ]; do sleep 0.05; done; kvctl put g mine" &
holder=$!
await 30 held g
expect 0 kvctl cluster pause 1 2 3
sleep 3.5
expect 0 kvctl cluster resume 1 2 3
await 30 kvctl status
touch "$work/back"
wait "$holder"
same "the holder's write when the cluster is back" 0 $?

say "a backup does not wait for who waits for a lock, and what begins with it has neither of them"
expect 0 kvctl put f before
ttl_ms=$long_ms holder f "${stays[@]}"
kvctl lock f --ttl 60s --timeout 60s -- kvctl put f waited &
waiter=$!
await 30 waits f
echo '{"op": "put", "key": "f", "value": "waits", "timeout_ms": 60000}' | kvctl pipe >"$work/pipe" &
putter=$!
await 30 is_held_back
expect 0 kvctl backup "$work/locked" --timeout 30s
checks=$((checks + 1))
held f || complain "the lock was gone before the backup was taken"
let_go
wait "$holder"
expect 0 wait "$waiter"
expect 0 wait "$putter"
has "the write that waited" '"ok"' "$(cat "$work/pipe")"
same "the write precedes the next holder [LW6]" waited "$(kvctl get f)"
(
    export KV_CLUSTER="$work/new"
    expect 0 kvctl restore "$work/locked" --dir "$work/new" --timeout 60s
    await 30 kvctl status
    same "locks in the new cluster" "[]" "$(kvctl locks -o json)"
    same "what was written before the lock" before "$(kvctl get f)"
    expect 0 kvctl lock f --no-wait -- kvctl put f new --timeout 5s
    expect 0 kvctl cluster destroy
    [ "$failures" -eq 0 ]
) || complain "the new cluster is not right"

say "killed while it waits"
waiter_is_killed() {
    ttl_ms=$long_ms holder k1 "${stays[@]}"
    kvctl lock k1 --ttl "${ttl_ms}ms" --timeout 60s -- true &
    waiter=$!
    await 30 waits k1
    kill -9 "$waiter"
    let_go
    wait "$holder"
    begin="$(now_ms)"
    expect 0 kvctl put k1 1 --timeout 30s
    prompt "killed while it waits" "$begin"
}
on_time waiter_is_killed

say "killed while it uses and renews"
holder_is_killed() {
    holder "k2$pause" sleep 30
    sleep "$pause"
    begin="$(now_ms)"
    pkill -P "$holder" sleep
    kill -9 "$holder"
    expect 0 kvctl put "k2$pause" 1 --timeout 30s
    prompt "killed $pause s after the grant" "$begin"
}
for pause in 0 0.4 1.3; do on_time holder_is_killed; done

say "killed while it releases"
releaser_is_killed() {
    rm -f "$work/ends"
    kvctl lock k3 --ttl "${ttl_ms}ms" -- touch "$work/ends" &
    holder=$!
    until [ -f "$work/ends" ] || ! kill -0 "$holder" 2>/dev/null; do :; done
    sleep "$pause"
    begin="$(now_ms)"
    kill -9 "$holder" 2>/dev/null
    expect 0 kvctl put k3 1 --timeout 30s
    prompt "killed at its release" "$begin"
}
for pause in 0 0.005 0.01 0.02 0.03 0.05; do on_time releaser_is_killed; done

say "stopped for longer than its ttl, it wakes up and changes nothing"
holder_is_stopped() {
    rm -f "$work/asleep" "$work/codes"
    expect 0 kvctl mput s1 old s2 old s3 old s4 old
    kvctl lock s1 s2 s3 s4 --ttl "${ttl_ms}ms" -- sh -c \
        "kill -STOP \$PPID; touch $work/asleep; \"\$@\"; for k in s1 s2 s3 s4; do kvctl put \$k stale; echo \$? >>$work/codes; done
         kvctl mput s1 stale s2 stale s3 stale s4 stale; echo \$? >>$work/codes; kill -CONT \$PPID" - "${stays[@]}" 2>"$work/stopped" &
    stopped=$!
    await 30 test -e "$work/asleep"
    begin="$(now_ms)"
    expect 0 kvctl mput s1 new s2 new s3 new s4 new --timeout 30s
    prompt "the holder is stopped" "$begin"
    let_go
    wait "$stopped"
}
on_time holder_is_stopped
same "what the stopped holder was told" "4 4 4 4 4" "$(tr '\n' ' ' <"$work/codes" | sed 's/ $//')"
has "what it was told" LOCK_LOST "$(cat "$work/stopped")"
for key in s1 s2 s3 s4; do
    expect 0 kvctl get "$key"
    same "the value of $key" new "$out"
done

say "64 contenders"
endpoints="$(kvctl status -o json | jq -r '[.nodes[].endpoint | sub("tcp://"; "")] | join(",")')"
expect 0 lock_contenders "$endpoints" 64 1280
echo "  each had it $(echo "$out" | cut -d' ' -f1) to $(echo "$out" | cut -d' ' -f2) times, $(echo "$out" | cut -d' ' -f4) a second"
checks=$((checks + 1))
[ $(($(echo "$out" | cut -d' ' -f2) - $(echo "$out" | cut -d' ' -f1))) -le 2 ] || complain "not fair: $out"

if [ -n "$shim" ]; then
    say "the wall clock jumps, by an hour and by ten years, forth and back"
    killed_after_jump() {
        holder "$key" sleep 30
        begin="$(now_ms)"
        pkill -P "$holder" sleep
        kill -9 "$holder"
        expect 0 kvctl put "$key" 1 --timeout 30s
        prompt "killed behind a jump to $jump" "$begin"
    }
    far=315360000
    [ -z "${KV_SECURE:-}" ] || far=31536000 # certificates end sooner
    for jump in 3600 0 $far 0; do
        key="w$jump"
        kvctl lock "$key" --no-strict --ttl 4s -- sh -c "\"\$@\"; sleep 1.5; kvctl put $key mine; echo \$? >$work/code" - "${stays[@]}" &
        holder=$!
        await 30 held "$key"
        write_clock "$jump"
        expect 4 kvctl put "$key" other --no-wait
        let_go
        wait "$holder"
        same "the holder's write behind a jump to $jump" 0 "$(cat "$work/code")"
        on_time killed_after_jump
    done
    token="$(kvctl lock v --ttl 1s)"
    checks=$((checks + 1))
    [ "${token%.*}" -gt $((($(date +%s) + far - 1000) * 1000000)) ] || complain "the clock did not jump: $token"
fi

say "a leader of the oracle that dies does not end a lock"
kvctl lock l --ttl 10s -- sh -c "\"\$@\"; kvctl put l mine; echo \$? >$work/code" - "${stays[@]}" &
holder=$!
await 30 held l
lead oracle
expect 4 kvctl put l other --no-wait
let_go
wait "$holder"
same "the holder's write behind a change of leaders" 0 "$(cat "$work/code")"
await 30 kvctl status
done_
