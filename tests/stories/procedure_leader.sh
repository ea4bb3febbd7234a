#!/usr/bin/env bash
# A replica that lacks a procedure file does not stay the leader while another one has the file. If
# none has it, the group still has a leader. [Q11]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
alarms_expected=1

# restart_with NODE DIRECTORY: the node loses its copies, and has only the files of that directory.
restart_with() {
    expect 0 kvctl cluster kill "$1"
    rm "$KV_CLUSTER/node-$1"/data/procedures/*.so
    KVD_PROCEDURES="$2" kvctl cluster restart "$1" --timeout 200ms >/dev/null 2>&1
}
lacking() { await 60 status_is "[.problems[] | select(contains(\"lacks the procedure file\"))] | length == $1"; }

start --nodes 3 --partitions 1
use_procedures unruly
expect 0 kvctl call '{a}' count --timeout 60s
expect 0 kvctl checkpoint

say "without any file, the group elects a leader, and the operator can move it"
for node in 1 2 3; do restart_with $node "$work/files-$node"; done
lacking 3
expect 0 kvctl put plain 1 --timeout 60s
lead 1 --to 3

say "that leader gives way to a replica that gets the file, and calls go on"
install -D -t "$work/files-2" "$KV_BIN/procedures/unruly.so"
expect 0 kvctl call '{a}' count --timeout 60s; same "the answer" 2 "$out"
same "the leader" 2 "$(leader_of 1)"
expect 0 grep "group 1: transfers the leadership to node 2, because this node cannot run" "$KV_CLUSTER/node-3/log"

say "calls also go on after a failover beside it"
install -D -t "$work/files-1" "$KV_BIN/procedures/unruly.so"
lacking 1
expect 0 kvctl cluster kill 2
expect 0 kvctl call '{a}' count --timeout 60s; same "the answer" 3 "$out"
same "the leader" 1 "$(leader_of 1)"

say "with the file, it may lead again"
install -D -t "$work/files-3" "$KV_BIN/procedures/unruly.so"
lead 1 --to 3
expect 0 kvctl call '{a}' count --timeout 60s; same "the answer" 4 "$out"
done_
