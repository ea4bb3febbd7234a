#!/usr/bin/env bash
# A read does not wait for the syncs of writes to other keys.
# Tests SY4 of node_sync.h.
. "$(dirname "$0")/../system/lib.sh"
delay_ms=300

KV_FAILPOINTS="wal.before_sync=delay:$delay_ms@1+" start --partitions 1 --timeout 60s
expect 0 kvctl put read 1 --timeout 60s
yes '{"op":"put","key":"written","value":"v"}' | head -n 100000 |
    { exec kvctl pipe --timeout 60s; } >"$work/written" &
writer=$!
await 60 test -s "$work/written"

coproc client { kvctl pipe --timeout 60s; }
quick=0
for id in $(seq 20); do
    begin="$(now_ms)"
    echo "{\"id\":$id,\"op\":\"get\",\"key\":\"read\"}" >&"${client[1]}"
    read -r answer <&"${client[0]}"
    has "get $id" '"status":"ok"' "$answer"
    quick=$((quick + ($(now_ms) - begin < delay_ms / 2)))
done
! is_timed || expect 0 test "$quick" -gt 10
kill "$writer"

say "a disk that hangs costs its node the leadership"
KV_FAILPOINTS="wal.before_sync=delay:5@1+" expect 0 kvctl cluster restart 2 --timeout 60s
KV_FAILPOINTS="wal.before_sync=delay:5@1+" expect 0 kvctl cluster restart 3 --timeout 60s
KV_FAILPOINTS="wal.before_sync=delay:5@1+,wal.after_sync=delay:600000@100" \
    expect 0 kvctl cluster restart 1 --timeout 60s
lead 1 --to 1
for id in $(seq 100); do
    echo "{\"id\":$id,\"op\":\"put\",\"key\":\"k\",\"value\":\"v\"}" >&"${client[1]}"
    read -r answer <&"${client[0]}"
    has "put $id" '"status":"ok"' "$answer"
done
await 30 status_is '.groups[1].members | any(.role == "leader" and .node != 1)'
expect 0 kvctl cluster kill 1
done_
