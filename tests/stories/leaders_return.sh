#!/usr/bin/env bash
# After every node has been restarted spread leaders are even again, except where an operator has chosen.
. "$(dirname "$0")/../system/lib.sh"
export KV_SPREAD_LEADERS=1

leaders='[.groups[].members[] | select(.role == "leader") | .node]'
are_even() { status_is "$leaders == [1, 2, 3, 1, 2, 3, 1, 2, 3]"; }

start --partitions 8
for node in 1 2 3; do
    expect 0 kvctl cluster restart "$node" --timeout 60s
done
await 90 are_even

say "an operator's choice holds"
moves_back() { grep -c 'group 1: transfers the leadership' "$KV_CLUSTER/node-1/log"; }
lead 1 --to 1
before="$(moves_back)"
expect 0 kvctl cluster restart 3 --timeout 60s
# Node 3 has to wait longer for its groups than node 2 would for group 1. A stall may still cause an
# election in group 1, so the log is checked, not the leader.
await 90 status_is "$leaders | del(.[1]) == [1, 3, 1, 2, 3, 1, 2, 3]"
same "transfers of group 1 by node 1" "$before" "$(moves_back)"
done_
