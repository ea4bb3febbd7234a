#!/usr/bin/env bash
# One node of three has a full disk: it gives up its groups, gets none, and all writes succeed.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

leads_nothing() { status_is '[.groups[].leader] | all(. == 1 or . == 3)'; }
takes_group() { kvctl leader transfer 1 --to 2 --timeout 2s; }

# A node takes its disk for full while less than its reserve is free. This is the largest reserve.
reserve_mib=1048576
[ "$(df -m --output=avail "$work" | tail -1)" -lt $reserve_mib ] || { echo "skipped: the disk is too large"; exit 77; }

start --nodes 3 --partitions 3
KVD_OPTIONS="--reserve-mib $reserve_mib" expect 0 kvctl cluster restart 2 --timeout 60s
await 30 status_is '.nodes[1].no_space'

say "an operator cannot give it a group"
await 30 leads_nothing
await 30 exits 5 takes_group

say "it gives up the groups that it gets while the others are full too"
for node in 1 3; do
    KVD_OPTIONS="--reserve-mib $reserve_mib" expect 0 kvctl cluster restart $node --timeout 60s
done
await 30 status_is 'all(.nodes[]; .no_space)'
lead 2 --to 2
expect 0 kvctl cluster restart 1 --timeout 60s
await 30 status_is '[.groups[].leader] | all(. == 1)'
has "its log" "because this node's disk is full" "$(cat "$KV_CLUSTER/node-2/log")"
for key in {1..9}; do expect 0 kvctl put "k$key" 1 --timeout 30s; done
done_
