#!/usr/bin/env bash
# A request that waits for a lock delays only later locks, and a caller that has gone holds nothing.
# KV_CLIENT_BIN may name the programs of another version for the requests that wait.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck disable=SC2154 # lib.sh sets out
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

waiter="${KV_CLIENT_BIN:-$KV_BIN}/kvctl"
is_listed() { [ "$(kvctl locks | grep -c "^$1[[:space:]]")" = "$2" ]; }
partitions_wait() {
    kvctl top --count 1 --interval 50ms -o json | jq -e "(.tables.groups[1:] | any(.waiting > 0)) == $1"
}
is_watched() { kvctl put "$1" "$2" && grep -q "$2" "$work/watch"; }
lock_over_http() { curl --noproxy '*' -s -o /dev/null -w '%{http_code}' --json "$1" "$http/v1/locks"; }

start --partitions 2
http="$(kvctl cluster status -o json | jq -r .gate.http)"
for key in a b; do expect 0 kvctl create "$key" old --on 1; done
expect 0 kvctl create c old --on 2
kvctl watch '' >"$work/watch" 2>/dev/null &
await 30 is_watched c watched
token="$(kvctl lock a --ttl 1h)"

say "a lock waits for a and b; b is written, read, listed, watched and backed up"
"$waiter" lock a b --timeout 5m -- true &
locker=$!
await 30 is_listed b 1
expect 0 kvctl mput b beside c beside --timeout 20s
same "b" beside "$(kvctl get b --timeout 20s)"
expect 0 kvctl scan --prefix b --timeout 20s
await 30 is_watched b still-watched
expect 0 kvctl backup "$work/all.kvb"
expect 4 kvctl lock b --no-wait

say "the write of a client that was killed holds back no watch, and is never executed"
"$waiter" pipe --timeout 5m <<<'{"op":"put","key":"a","value":"dead"}' &
await 30 partitions_wait true
await 30 is_watched b beside-a-write
kill -9 $! && wait $! 2>/dev/null
expect 0 kvctl unlock "$token"
expect 0 wait "$locker"
await 30 partitions_wait false
same "a" old "$(kvctl get a --timeout 20s)"

say "500 appends that wait are executed in their order"
token="$(kvctl lock log --ttl 1h)"
seq 500 | jq -c '{op: "append", key: "log", value: "\(.) "}' | kvctl pipe --timeout 5m >"$work/appended" &
appender=$!
await 30 partitions_wait true
expect 0 kvctl unlock "$token"
expect 0 wait "$appender"
same "the log" "$(seq 500 | xargs)" "$(kvctl get log | xargs)"

say "over HTTP, a reader behind a waiting writer gets 409"
token="$(kvctl lock r --shared --ttl 1h)"
"$waiter" lock r --timeout 5m -- true &
locker=$!
await 30 is_listed r 2
same "without waiting" 409 "$(lock_over_http '{"keys":["r"],"ttl":600,"shared":true}')"
same "after waiting" 409 "$(lock_over_http '{"keys":["r"],"ttl":600,"shared":true,"wait_ms":200}')"
expect 0 kvctl unlock "$token"
expect 0 wait "$locker"

say "a request that is refused while the nodes restart is not granted afterwards"
token="$(kvctl lock job --ttl 1h)"
lock_over_http '{"keys":["job"],"ttl":600,"wait_ms":3000}' >"$work/refused" &
asker=$!
await 30 is_listed job 2
expect 0 kvctl checkpoint
expect 0 kvctl cluster kill 1 2 3
wait "$asker"
same "its status" 409 "$(cat "$work/refused")"
start --timeout 60s
expect 0 kvctl unlock "$token" --timeout 30s
expect 0 kvctl lock job --timeout 8s -- true # sooner than its silence would tell
done_
