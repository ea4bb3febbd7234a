#!/usr/bin/env bash
# Backups, exports and scans succeed while a write on two partitions waits for a lock, whether or
# not its client is still there. KV_CLIENT_BIN may name the programs of another version for it.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

queue() { "${KV_CLIENT_BIN:-$KV_BIN}/kvctl" pipe --timeout 200s <<<"$1" >>"$work/answers" & }
commands() { status_of '.groups[2].members[0].commands'; }
has_commands() { [ "$(commands)" -ge "$1" ]; }
# The write is rejected three times, and then waits in the oracle's line. [lock-waits.md, LW1]
queue_both() {
    local before
    before="$(commands)"
    queue '{"op":"mput","pairs":[["held","2"],["other","2"]]}'
    await 60 has_commands $((before + 3))
}
a_write_waits() { kvctl top --count 1 --interval 50ms -o json | jq -e '.tables.groups[1].waiting > 0'; }
readers=("backup $work/all.kvb" "export" "export --prefix other" "scan")

start --partitions 2
for key in held count gone moved; do expect 0 kvctl create $key 1 --on 1 --timeout 30s; done
expect 0 kvctl create other 1 --on 2 --timeout 30s
expect 0 kvctl lock held count gone moved --ttl 1h --timeout 30s
token="$out"

say "the writer has gone"
for reader in "${readers[@]}"; do
    queue_both
    kill -9 $! && wait $! 2>/dev/null
    # shellcheck disable=SC2086 # its words
    expect 0 kvctl $reader --timeout 30s
    same "its other key after '$reader'" 1 "$(kvctl get other --timeout 30s)"
done

say "writers of several kinds go on waiting, and each write executes once"
queue_both
for command in '{"op":"incr","key":"count","by":1}' '{"op":"delete","key":"gone"}' '{"op":"move","keys":["moved"],"to":2}'; do
    queue "$command"
done
for reader in "${readers[@]}"; do
    await 30 a_write_waits
    # shellcheck disable=SC2086 # its words
    expect 0 kvctl $reader --timeout 30s
done
same "answers while the lock is held" "" "$(cat "$work/answers")"
expect 0 kvctl unlock "$token" --timeout 30s
wait
same "the answers" "ok ok ok ok" "$(jq -r .status "$work/answers" | xargs)"
same "the store" "count 2 held 2 moved 1 other 2" "$(kvctl scan --timeout 30s | xargs)"
await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'

say "the backup has none of them"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore "$work/all.kvb" --nodes 1 --timeout 60s
same "the store" "count 1 gone 1 held 1 moved 1 other 1" "$(kvctl scan --timeout 30s | xargs)"
done_
