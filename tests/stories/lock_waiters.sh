#!/usr/bin/env bash
# Reads, scans and watches while commands wait for a lock. KV_CLIENT_BIN may name the programs of
# another version for the commands that wait.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

# Unlike 'kvctl put', 'kvctl pipe' queues for a lock as the library does.
queue() { echo "$1" | "${KV_CLIENT_BIN:-$KV_BIN}/kvctl" pipe --timeout 60s; }
a_write_waits() { kvctl top --count 1 --interval 50ms -o json | jq -e 'any(.tables.groups[]; .waiting > 0)'; }
changes_of() { awk -v key="$1" '$3 == key' "$work/watch"; }
has_changes() { [ "$(changes_of "$1" | wc -l)" = "$2" ]; }
is_watched() { kvctl mput ready-1 x ready-2 x && grep -q ready-1 "$work/watch" && grep -q ready-2 "$work/watch"; }

start --partitions 2
for key in a k m ready-1; do expect 0 kvctl create "$key" old --on 1; done
for key in b ready-2; do expect 0 kvctl create "$key" old --on 2; done

say "an MGET that waits never shows a later write without an earlier one"
token="$(kvctl lock k --ttl 1h)"
queue '{"op":"mget","keys":["a","k"]}' >"$work/read" &
reader=$!
# No status shows a waiting read. By the time this one has given up, the first has arrived.
expect 0 grep -v '"ok"' <(queue '{"op":"get","key":"k","timeout_ms":300}')
expect 0 kvctl put a new
expect 0 kvctl put k new --token "$token"
expect 0 kvctl unlock "$token"
expect 0 wait $reader
has "the read" '["new","new"]' "$(cat "$work/read")"

say "a watch ends on the value of the put that waited"
kvctl watch '' >"$work/watch" 2>/dev/null &
await 30 is_watched
token="$(kvctl lock k --ttl 1h)"
queue '{"op":"put","key":"k","value":"waiter"}' >/dev/null &
await 30 a_write_waits
expect 0 kvctl put k holder --token "$token"
expect 0 kvctl unlock "$token"
await 30 has_changes k 2
same "the changes" "holder waiter" "$(changes_of k | cut -f 5 | xargs)"

say "a write to two partitions that waits holds up no scan of other keys, and has the later version"
token="$(kvctl lock m --ttl 1h)"
queue '{"op":"mput","pairs":{"m":"waiter","b":"waiter"},"policy":"move","on":2}' >"$work/moved" &
mover=$!
await 30 a_write_waits
expect 0 kvctl scan --prefix ready --timeout 20s
expect 0 kvctl put m holder --token "$token"
expect 0 kvctl unlock "$token"
expect 0 wait $mover
has "the write" '"ok"' "$(cat "$work/moved")"
await 30 has_changes m 2
same "by version" "holder waiter" "$(changes_of m | sort -k 4,4n | cut -f 5 | xargs)"

say "a waiting lock holds up no watch, and a waiting write only the watches of its key"
is_queued() { [ "$(kvctl locks | grep -c "^$1")" = "$2" ]; }
has_seen() { kvctl put a "$1" && grep -q "$1" "$work/narrow"; }
token="$(kvctl lock k --ttl 1h)"
kvctl lock k --timeout 60s -- true &
locker=$!
await 30 is_queued k 2
expect 0 kvctl put a beside-a-lock
await 30 grep -q beside-a-lock "$work/watch"
queue '{"op":"put","key":"k","value":"last"}' >/dev/null &
expect 0 grep -v '"ok"' <(queue '{"op":"put","key":"k","value":"last","timeout_ms":300}')
kvctl watch a >"$work/narrow" 2>/dev/null &
await 30 has_seen beside-a-write
expect 0 kvctl unlock "$token"
expect 0 wait $locker
await 30 grep -q last "$work/watch"
done_
