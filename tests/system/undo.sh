#!/usr/bin/env bash
# A kept history gives past states, takes mistakes back, and resumes a watch. With the argument
# "more", it also outlasts moves, a restore and large values, and obeys rights and its limits.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

# A version can be a little ahead of the wall clock, so times come from the history itself.
moment() { kvctl put -q app/mark '' && kvctl history app/mark | tail -1 | cut -f1; }
state() { kvctl scan --prefix app/ --limit 100000 "$@"; }
as_ann() { KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" "$@"; }
history_is() { kvctl keep-history -o json | jq -e ".histories[0] | $1"; }

# fill PREFIX COUNT [VALUE]
fill() { seq "$2" | sed "s|.*|{\"key\":\"$1&\",\"value\":\"&${3:-}\"}|" | kvctl import -q - --timeout 60s; }

# undo_meanwhile SINCE COMMAND...: the command runs between undo's plan and its writes.
undo_meanwhile() {
    : >"$work/asked"
    # shellcheck disable=SC2094
    { await 60 grep -q y/N "$work/asked" && "${@:2}" >/dev/null && echo y; } |
        kvctl undo --no-whole --prefix app/ --since "$1" --timeout 60s 2>>"$work/asked"
}

rest_needs_tls
start --secure --nodes 1 --partitions 2

say "only what is known completely is answered"
expect 0 kvctl mput app/limit 1 app/a 1 app/b 1 other 1
expect 7 kvctl get app/limit --at 1ms
has "the remedy" keep-history "$err"
expect 0 kvctl keep-history app/ --for 7d
oldest="${out##* }"
expect 8 kvctl get app/limit --at 2h
has "the oldest moment" "$oldest" "$err"
expect 0 kvctl undo --prefix app/ --since "$oldest"
expect 2 kvctl get app/limit --at 2099-01-01T00:00Z
expect 2 kvctl keep-history app/x --for 1d
expect 8 kvctl history app/a --until 2h
expect 7 kvctl scan --at "$oldest"

say "past states and listings"
expect 0 kvctl put app/dated 1 --ttl 1h
expect 0 kvctl put app/leased 1 --lease "$(kvctl session open --ttl 1h)"
then="$(moment)" before="$(state)"
expect 0 kvctl mput app/limit 2 app/limit2 new
expect 0 kvctl delete app/a app/dated app/leased
same "a value from before the setting" 1 "$(kvctl get app/limit --at "$then")"
expect 3 kvctl get app/limit2 --at "$then"
same "the state" "$before" "$(state --at "$then")"
same "in reverse" "$(tac <<<"$before")" "$(state --at "$then" --reverse)"
same "its export" 6 "$(kvctl export -q --prefix app/ --at "$then" | grep -c '"key"')"
same "one key" $'previous\tapp/limit\t1\nput\tapp/limit\t2' "$(kvctl history app/limit --previous | cut -f2-)"
then="$(kvctl history app/limit | cut -f1)"

say "undo writes only what it has shown"
expect 1 kvctl undo --no-whole --prefix app/ --since "$then" </dev/null
same "the plan" "restore restore skip-leased revert delete" "$(cut -f1 <<<"$out" | paste -sd' ')"
until="$(moment)"
expect 4 undo_meanwhile "$then" kvctl put app/limit 3
expect 3 kvctl get app/a
expect 0 kvctl undo --no-whole --prefix app/ --since "$then" --until "$until" --yes
has "the later change" $'skip-later\tapp/limit' "$out"
expect 0 kvctl undo --no-whole app/limit --since "$then" --yes
same "all but the leased key" "$(grep -v leased <<<"$before")" "$(state)"
[ "$(kvctl ttl app/dated)" != none ] || complain "the expiry is lost"
expect 0 kvctl undo --no-whole --prefix app/ --since "$then"
has "a second run" "undone: 0 of 1 key" "$out"

say "a watch resumes after a restart"
expect 0 kvctl watch app/ --ordered --since "$oldest" --count 1
token="${out##*$'\t'}"
expect 0 kvctl cluster stop
start
redis_port="$(sed -n 's/^redis .*://p' "$work/out")"
expect 0 kvctl watch app/ --ordered --from "$token" --count 1
has "the second transaction" app/leased "$out"
[ "${1:-}" = more ] || done_

say "undo obeys a later delete and a lock, and spares a large collection"
then="$(moment)"
expect 0 kvctl delete app/a
expect 4 undo_meanwhile "$then" eval 'kvctl put app/a 2 && kvctl delete app/a'
expect 4 kvctl undo app/a --since "$then" --yes --token 1.0
expect 0 kvctl lock app/a -- kvctl undo app/a --since "$then" --yes
mapfile -t fields < <(seq 6000)
expect 0 redis-cli -p "$redis_port" --user gate --pass "$(cat "$KV_CLUSTER/gate/password")" hset app/hash "${fields[@]}"
expect 0 kvctl undo --prefix app/ --since "$then" --yes
has "the collection" skip-collection "$out"
expect 0 kvctl delete app/hash

say "a large undo goes around a key that has changed, after moves and a restore"
fill app/many 9000 "$(printf '%300s' '')"
then="$(moment)" before="$(state)"
expect 0 kvctl partition add --yes --timeout 120s
expect 0 kvctl move app/limit app/a app/b --to 3
expect 0 kvctl delete --prefix app/ --atomic --timeout 60s
expect 0 kvctl partition retire 1 --timeout 120s
expect 0 kvctl backup "$work/backup" --timeout 60s
expect 0 kvctl cluster destroy --yes
expect 0 kvctl restore "$work/backup" --dir "$KV_CLUSTER" --nodes 1 --secure --timeout 60s
same "the state" "$(cksum <<<"$before")" "$(state --at "$then" | cksum)"
same "in reverse" "$(tac <<<"$before" | cksum)" "$(state --at "$then" --reverse | cksum)"
same "its count" 9005 "$(kvctl scan --prefix app/ --count-only --at "$then")"
same "each key of the range" 9006 "$(kvctl history --prefix app/ --since "$then" | wc -l)"
expect 4 undo_meanwhile "$then" kvctl put app/many77 mine
has "the conflict" $'conflict\tapp/many77\n' "$out"
same "it is kept" mine "$(kvctl get app/many77)"
expect 0 kvctl undo --prefix app/ --since "$then" --yes
same "all is back" "$(cksum <<<"$before")" "$(state | cksum)"

say "large values come back, or their delete is refused"
head -c 1048576 /dev/urandom >"$work/large"
for i in $(seq 80); do expect 0 kvctl put --read-files "app/large$i" "@$work/large" --timeout 60s; done
then="$(moment)"
expect 8 kvctl delete --prefix app/large --atomic
expect 0 kvctl delete --prefix app/large --timeout 60s
expect 0 kvctl undo --prefix app/large --since "$then" --yes --timeout 60s
same "a large value" "$(cksum <"$work/large")" "$(kvctl get --raw app/large80 | cksum)"
then="$(moment)"
fill app/large 8
expect 0 kvctl undo --prefix app/large --since "$then" --yes --timeout 60s
expect 0 kvctl undo --prefix app/large --since "$oldest" --yes --timeout 60s

say "a user reads only the history of its own keys"
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix app/a
expect 0 as_ann kvctl get app/a --at "$then"
expect 0 as_ann kvctl history app/a
expect 7 as_ann kvctl get app/b --at "$then"
expect 7 as_ann kvctl history app/b
expect 7 as_ann kvctl keep-history app/ --forget

say "a salvage that may lose writes begins a new history"
expect 0 kvctl checkpoint --timeout 60s
expect 0 kvctl cluster stop
rm "$KV_CLUSTER"/node-1/data/wal/*.seg
expect 0 kvctl salvage "$work/salvaged" "$KV_CLUSTER/node-1/data" <<<"lose data of group 0 1 2 3"
has "its report" "dropped its history" "$out"
expect 0 kvctl cluster destroy --yes
expect 0 kvctl restore "$work/salvaged" --dir "$KV_CLUSTER" --nodes 1 --secure --timeout 60s
await 60 history_is '.since != null and .bytes == 0'
expect 8 kvctl get app/a --at "$then"
oldest="$(moment)"
fill app/many 9000 "$(printf '%300s' '')"

say "the size, the age and --forget end it"
expect 0 kvctl keep-history app/ --max-mib 1 --yes
await 60 history_is '.bytes <= 3 * 1048576'
expect 8 kvctl get app/a --at "$oldest"
expect 0 kvctl keep-history app/ --for 1s --yes
await 60 history_is '.bytes == 0'
expect 0 kvctl keep-history app/ --for 1d
expect 0 kvctl put app/secret erased-value --ttl 1ms
await 30 eval 'kvctl history app/secret | grep -q expired'
expect 0 kvctl keep-history app/ --forget
expect 0 kvctl backup "$work/forgotten.kvb"
expect 1 grep -c erased-value "$work/forgotten.kvb"
same "the secret" "" "$(kvctl history -q app/secret)"
expect 0 kvctl keep-history app/ --off --yes
expect 7 kvctl history app/a

say "--forget does not succeed while a partition cannot confirm it"
expect 0 kvctl cluster destroy -q
start --replicas 1 --partitions 1
expect 0 kvctl keep-history app/ --for 1h --timeout 60s
expect 0 kvctl put app/secret erased-value --timeout 60s
kvctl keep-history app/ --forget --timeout 5s 2>"$work/forget.log" &
await 60 grep "a running mirror repeats" "$work/forget.log"
expect 0 kvctl cluster pause 2
wait $!
same "its exit code" 6 $?
has "the reason" "not every partition has confirmed" "$(cat "$work/forget.log")"
expect 0 kvctl cluster resume 2
done_
