#!/usr/bin/env bash
# A write is acknowledged only when a majority has synced it: slow syncs at both followers delay it by as much.
. "$(dirname "$0")/../system/lib.sh"
delay_ms=400

start --partitions 1
for node in 2 3; do
    KV_FAILPOINTS="wal.before_sync=delay:$delay_ms@1+" expect 0 kvctl cluster restart "$node" --timeout 60s
done
lead 1 --to 1

# One client, so that the time of its registration counts only for its first write.
coproc client { kvctl pipe --timeout 60s; }
for id in 0 1 2 3; do
    await 30 status_is '.groups[1].members | map(.commit) | unique | length == 1' # the followers are idle
    begin="$(now_ms)"
    echo "{\"id\":$id,\"op\":\"put\",\"key\":\"k\",\"value\":\"v\"}" >&"${client[1]}"
    read -r answer <&"${client[0]}"
    took=$(($(now_ms) - begin))
    has "put $id" '"status":"ok"' "$answer"
    expect 0 test "$took" -ge "$delay_ms"
done
done_
