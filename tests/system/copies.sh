#!/usr/bin/env bash
# The directory of another cluster of the same name, an older copy of a node's own, and a restored cluster are all noticed.
. "$(dirname "$0")/lib.sh"
alarms_expected=1

data() { echo "$KV_CLUSTER/node-$1/data"; }
put_back() { rm -rf "$(data "$1")" && cp -a "$work/$2" "$(data "$1")"; }
logged() { grep -q "$2" "$KV_CLUSTER/node-$1/log"; }
run_node() { kvctl cluster restart "$1" --timeout 100ms >/dev/null 2>&1; }

start --nodes 3 --partitions 1
for _ in 1 2 3 4 5; do expect 0 kvctl put k foreign; done
expect 0 kvctl cluster stop
cp -a "$(data 1)" "$work/foreign"
expect 0 kvctl cluster destroy -q

say "the data of another cluster named alike"
start --nodes 3 --partitions 1
id="$(status_of .id)"
expect 0 kvctl put k 1
expect 0 kvctl cluster kill 1
await 20 exits 10 kvctl status --timeout 200ms
cp -a "$(data 1)" "$work/older"
put_back 1 foreign
expect 65 timeout 30 kvd --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$(data 1)"
has "both ids" "the other nodes have $id" "$err"
same "nothing of it came in" 1 "$(kvctl get k)"
put_back 1 older
expect 0 kvctl cluster restart 1
await 20 kvctl status
expect 1 logged 1 ALARM

say "an older copy, and a node that has missed the write, make no majority"
expect 0 kvctl cluster kill 3
expect 0 kvctl put k 2 --timeout 20s
expect 0 kvctl cluster kill 1 2
put_back 1 older
run_node 3
run_node 1
await 20 logged 1 "ALARM: .* is an old copy"
expect 5 kvctl get k --timeout 3s
expect 9 kvctl status --timeout 200ms
run_node 2
await 60 kvctl status
same "the acknowledged write" 2 "$(kvctl get k)"
expect 0 ls "$(data 1)"/state/1.damaged-*/entries

say "a copy that only the absent node could tell: the loss is told, and its evidence kept"
expect 0 kvctl cluster kill 3
expect 0 kvctl put k 3 --timeout 20s
expect 0 kvctl cluster pause 1
rm -rf "$work/older" && cp -a "$(data 1)" "$work/older"
expect 0 kvctl cluster resume 1
expect 0 kvctl put k precious --timeout 20s
await 20 status_is '.groups[1].members | map(.commit) | unique | length == 1'
expect 0 kvctl cluster stop
put_back 1 older
run_node 1
run_node 3
expect 0 kvctl put other 1 --timeout 30s
run_node 2
await 30 status_is 'any(.problems[]; test("node 2: ALARM: acknowledged writes are lost"))'
await 30 bash -c "grep -q precious $(data 2)/state/1.damaged-*/*"
await 30 status_is '.recovering | not'
expect 9 kvctl status
rm "$KV_CLUSTER"/node-*/data/ALARM
await 20 kvctl status

say "under writes status raises no false alarm"
kvbench bank --accounts 20 --clients 8 --seconds 3 >/dev/null 2>&1 &
while kill -0 $! 2>/dev/null; do same "false alarms" "" "$(status_of '.problems[] | select(test("different"))')"; done

say "a restored cluster has another id, and knows no position of before"
expect 0 kvctl backup "$work/backup"
expect 0 kvctl put k later
expect_soon 5 "begins; --from" kvctl watch --timeout 500ms
position="$(sed -n 's/.*begins; --from //p' <<<"$err")"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore "$work/backup" --dir "$KV_CLUSTER" --timeout 60s
await 20 status_is ".id != null and .id != \"$id\""
expect_soon 8 "gap: group" kvctl watch --from "$position" --timeout 30s
done_
