#!/usr/bin/env bash
# waiting.sh VERSION: that release's clients finish what waits at today's nodes, for a lock or for
# its turn.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

old="$KV_RELEASED/bin/kvctl"
waits_in() { kvctl top --count 1 --interval 50ms -o json | jq -e ".tables.groups[$1].waiting >= $2"; }
count_ok() { jq -r .status "$1" | grep -cx ok; }

start --partitions 2
await 60 status_is '.level == .nodes[0].level_max'
expect 0 kvctl create a 0 --on 1
expect 0 kvctl create b 0 --on 2

say "a lock and writes on one and on two partitions wait, and each is executed once"
token="$(kvctl lock a --ttl 1h)"
"$old" lock a --timeout 60s -- "$old" incr a &
locker=$!
await 30 waits_in 0 1
seq 100 | jq -c '{op: "incr", key: "a"}, {op: "mput", pairs: [["b", "1"], ["a", "0"]]}' >"$work/lines"
grep incr "$work/lines" | "$old" pipe --timeout 60s >"$work/single" &
single=$!
await 30 waits_in 2 1 # A new client asks the home of a, which the lock holds too [L13].
expect 0 kvctl unlock "$token"
expect 0 wait "$locker"
expect 0 wait "$single"
same "increments" "100 101" "$(count_ok "$work/single") $(kvctl get a)"
token="$(kvctl lock a --ttl 1h)"
grep mput "$work/lines" | "$old" pipe --timeout 60s >"$work/spanning" &
spanning=$!
await 30 waits_in 0 1
expect 0 kvctl unlock "$token"
expect 0 wait "$spanning"
same "writes on two partitions" "100 0" "$(count_ok "$work/spanning") $(kvctl get a)"

say "a pipeline that is much deeper than a node's window"
jq -nc 'range(2000) | {op: "put", key: "k\(.)", value: ("x" * 20000)}' >"$work/lines"
"$old" pipe --timeout 60s <"$work/lines" >"$work/deep"
same "puts" 2000 "$(count_ok "$work/deep")"
done_
