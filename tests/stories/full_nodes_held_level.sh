#!/usr/bin/env bash
# Below feature level 9, full nodes cannot tell each other, and must not pass their groups around.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync KV_LEVEL_MAX=8

# A node takes its disk for full while less than its reserve is free. This is the largest reserve.
reserve_mib=1048576
free_mib="$(df -m --output=avail "$work" | tail -1)"
[ "$free_mib" -lt $reserve_mib ] || { echo "skipped: the disk is too large"; exit 77; }

start --nodes 3 --partitions 1
expect 0 kvctl cluster stop
KVD_OPTIONS="$KVD_OPTIONS --reserve-mib $reserve_mib" start
# A node looks at its groups once a second.
await 30 status_is 'all(.nodes[]; .no_space and .uptime_ms > 2500)'
same "transfers" "" "$(grep -h "because this node's disk is full" "$KV_CLUSTER"/node-*/log)"
done_
