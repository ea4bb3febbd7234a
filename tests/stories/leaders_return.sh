#!/usr/bin/env bash
# After every node has been restarted the leaders are even again, except where an operator has chosen.
. "$(dirname "$0")/../system/lib.sh"

leaders='[.groups[].members[] | select(.role == "leader") | .node]'
are_even() { status_is "$leaders == [1, 2, 3, 1, 2, 3, 1, 2, 3]"; }

start --partitions 8
for node in 1 2 3; do
    expect 0 kvctl cluster restart "$node" --timeout 60s
done
await 90 are_even

say "an operator's choice holds"
await 60 kvctl leader transfer 1 --to 1
expect 0 kvctl cluster restart 3 --timeout 60s
await 90 status_is "$leaders == [1, 1, 3, 1, 2, 3, 1, 2, 3]"
done_
