#!/usr/bin/env bash
# Procedures that compute wrongly at one member, crash, never end or keep state; and a new node that lacks their file. [Q7, Q8, J1-J6]
. "$(dirname "$0")/lib.sh"
alarms_expected=1
trap 'kill $(jobs -p) 2>/dev/null; finish' EXIT
call() { kvctl call --timeout 300s "$@"; }
pid_of() { head -n 1 "$KV_CLUSTER/node-$1/pid" | cut -d ' ' -f 1; }
start --nodes 3 --partitions 1
use_procedures unruly

say "one member that computes wrongly is outvoted, also the leader"
expect 0 kvctl procedures mode '{sure}' verify
for count in $(seq 30); do
    expect 0 call '{sure}' count "$(pid_of $((count % 3 + 1)))"; same "the answer" "$count" "$out"
done
await 30 status_is '[.nodes[].calls.outvoted] | add > 0'
expect 1 call '{sure}' pid; has "all differ" FAILED "$err"
expect 3 kvctl get '{sure}pid'
await 60 kvctl status

say "a crash ends each node twice, and then holds up its tag alone"
expect 4 kvctl procedures skip '{bad}'
call '{bad}' crash 2>"$work/crashed" &
crashed=$!
all_aside() { # as a service manager would
    for node in 1 2 3; do
        grep -qs kvd "/proc/$(pid_of "$node")/cmdline" || kvctl cluster restart "$node" --timeout 200ms
    done
    status_is '[.problems[] | select(contains("quarantined"))] | length == 3'
}
await 240 all_aside
for node in 1 2 3; do same "starts of node $node" 3 "$(grep -c 'serves at' "$KV_CLUSTER/node-$node/log")"; done
expect 0 call '{good}' count
expect 0 kvctl put plain 1 --timeout 60s
expect 0 kvctl scan --prefix '{good}' --timeout 60s
expect 5 kvctl scan --prefix '{bad}c' --timeout 300ms
expect 0 kvctl procedures skip '{bad}' --timeout 60s
expect 1 wait $crashed; has "its client" FAILED "$(cat "$work/crashed")"
expect 3 kvctl get '{bad}trace'
expect 0 call '{bad}' count
kvctl cluster kill 1 -q
expect 0 kvctl cluster restart 1 --timeout 60s
await 60 kvctl status

say "a node gets no member before it has the file"
KVD_PROCEDURES="$work/late" expect 0 kvctl cluster add-node
kvctl node remove 1 --timeout 200s >/dev/null 2>&1 &
removal=$!
is_listed() { kvctl node list -o json | jq -e ".nodes | $1"; }
await 60 is_listed '.[0].state == "leaving" and .[3].lacks_procedures == "unruly"'
expect 0 kvctl procedures mode '{good}' order # by now it has heard that it is wanted
same "members made" 0 "$(grep -c 'adding a replica on this node' "$KV_CLUSTER/node-4/log")"
cp -r "$KV_CLUSTER/procedures" "$work/late"
# The new replica replays the log, and may run the crashing call before it reads that it was skipped.
has_removed() {
    grep -qs kvd "/proc/$(pid_of 4)/cmdline" || KVD_PROCEDURES="$work/late" kvctl cluster restart 4 --timeout 200ms
    ! kill -0 "$removal" 2>/dev/null
}
await 200 has_removed
expect 0 wait $removal
lead 1 --to 4
expect 0 call '{good}' count; same "at the new node" 2 "$out"
same "no states differ" "" "$(grep -h ALARM "$KV_CLUSTER"/node-*/log | grep -v 'quarantined')"

say "--procedures-check finds state; time finds a loop"
listen="$(kvctl node list -o json | jq -r '.nodes[1].endpoint | ltrimstr("tcp://")')"
kvctl cluster stop -q
kvd --dev --listen "$listen" --dir "$work/dev" --procedures "$work/late" --procedures-check --procedures-seconds 2 2>"$work/dev.log" &
dev=$!
export KV_ENDPOINTS="$listen"
await 60 kvctl procedures use unruly
expect 0 call '{a}' count; same "it runs twice, and counts once" 1 "$out"
expect 1 call '{a}' remember; has "the log" "'remember' first, gave a different result" "$(cat "$work/dev.log")"
for _ in $(seq 20); do call '{a}' idle 0 -q >/dev/null; done
# These calls seem cheap, and so share batches that outlast the limit.
expect 0 kvctl pipe --no-ordered --strict --timeout 60s < <(yes '{"op":"call","tag":"{a}","procedure":"idle","argument":"300"}' | head -n 40)
kvctl call '{a}' endless --timeout 60s 2>/dev/null &
expect 70 wait $dev; has "the log" "'endless' first, exceeded its time limit" "$(cat "$work/dev.log")"

say "time also finds a loop behind other calls of its batch"
kvd --dev --listen "$listen" --dir "$work/dev-2" --procedures "$work/late" --procedures-seconds 1 2>"$work/dev.log" &
dev=$!
await 60 kvctl procedures use unruly
calls_of() { yes "{\"op\":\"call\",\"tag\":\"{a}\",\"procedure\":\"nest\",\"argument\":\"$1\"}" | head -n "$2"; }
expect 0 kvctl pipe --no-ordered --strict --timeout 60s < <(calls_of count 100)
kvctl pipe --no-ordered --timeout 60s < <(calls_of count 30; calls_of endless 1) >/dev/null 2>&1 &
await 30 grep "exceeded its time limit" "$work/dev.log"
expect 70 wait $dev
unset KV_ENDPOINTS
done_
