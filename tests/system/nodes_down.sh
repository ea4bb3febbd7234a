#!/usr/bin/env bash
# Commands wait only for the nodes that they need, and say who is missing. Their own timeouts are far beyond the test's.
source "$(dirname "$0")/lib.sh"
start --nodes 3 --partitions 1
kvctl watch --count 2 --timeout 2m >"$work/changes" 2>"$work/told" &
watcher=$!
await 30 grep -q begins "$work/told"
expect 0 kvctl cluster kill 3
expect 0 kvctl put --timeout 30s first 1

say "a node that is down holds up no command about another"
expect 0 timeout 30 kvctl checkpoint 1 --timeout 1h
expect 0 timeout 30 kvctl workers 1 2 --timeout 1h
expect 0 timeout 30 kvctl partition list --timeout 1h
await 60 timeout 10 kvctl leader transfer 1 --timeout 1h

say "a command about all nodes acts on the living, and names the dead"
expect 5 timeout 30 kvctl checkpoint --timeout 1h
has "checkpoint" "node 3 does not answer; the other nodes wrote their checkpoints" "$err"
expect_soon 5 "node 3 does not answer" kvctl workers 0 --timeout 1s
expect 5 kvctl checkpoint 9; has "a node that never was" "no such node" "$err"

say "a watch says when its partition has lost its majority, and goes on when it is back"
expect 0 kvctl cluster kill 2
await 60 grep -q "partition 1 does not answer" "$work/told"
start
await 60 grep -q "partition 1 answers again" "$work/told"
expect 0 kvctl put --timeout 30s second 2
expect 0 wait "$watcher"
same "changes" "first second" "$(cut -f 3 "$work/changes" | xargs)"
done_
