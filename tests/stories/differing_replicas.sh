#!/usr/bin/env bash
# A procedure that is not deterministic makes replicas differ. The alarm ends by itself if a majority
# agrees or the difference is gone, and otherwise by its own advice, also on an idle cluster.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
alarms_expected=1

agrees() { status_is 'all(.groups[]; [.members[].digest] | length == 3 and (unique | length == 1))' && kvctl status; }
alarms() { status_of '.problems[]' | grep "have different states at"; }
damaged_copies() { find "$KV_CLUSTER/node-$1/data/state" -maxdepth 1 -name '*.damaged-*' | wc -l; }
is_outvoted() { [ "$(damaged_copies "$1")" -gt 0 ]; }

start --nodes 3 --partitions 1
use_procedures unruly

say "a replica that differs whenever it runs the log is rebuilt from the others' state"
follower=$(($(leader_of 1) % 3 + 1))
expect 0 kvctl call '{a}' count "$(head -n 1 "$KV_CLUSTER/node-$follower/pid" | cut -d ' ' -f 1)" --timeout 60s
await 120 is_outvoted $follower
await 120 agrees
expect 0 kvctl get '{a}count' --timeout 60s; same "the majority's value" 1 "$out"

say "the alarm ends when the row that differs is gone"
expect 0 kvctl call '{a}' pid --timeout 60s
await 60 alarms
expect 0 kvctl delete '{a}pid' --timeout 60s
await 60 agrees

say "if all differ, the advice ends the alarm"
expect 0 kvctl call '{a}' pid --timeout 60s
await 60 alarms
expect 9 kvctl status
has "the suspect" "a procedure that is not deterministic" "$out"
has "the advice" "run 'kvctl checkpoint', and then stop a follower, move its data directory aside" "$out"
expect 0 kvctl checkpoint
follower=$(($(leader_of 1) % 3 + 1))
expect 0 kvctl cluster kill $follower
mv "$KV_CLUSTER/node-$follower/data" "$work/aside"
kvctl cluster restart $follower --timeout 200ms >/dev/null 2>&1
await 120 agrees
expect 0 kvctl cluster destroy -q

say "two replicas are told to add a third, which ends the alarm too"
start --nodes 3 --partitions 1 --replicas 2
use_procedures unruly
expect 0 kvctl call '{a}' pid --timeout 60s
await 60 alarms
has "the advice" "add a third replica with 'kvctl node even --replicas 3'" "$(alarms)"
expect 0 kvctl checkpoint
expect 0 kvctl node even --replicas 3 --timeout 120s
await 120 agrees
done_
