#!/usr/bin/env bash
# A group that cannot survive a failure is named, and that advice changes no exit code.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

# advised TEXT: by status and doctor. Doctor may have other findings about a busy machine.
advised() {
    expect_soon 0 "$1" kvctl status
    same "doctor's verdict" note "$(kvctl doctor -o json --timeout 30s | jq -r '.. | objects | select(.kind == "few_replicas") | .verdict')"
}

say "a single node is told, but has no finding"
start --nodes 1 --partitions 2
await 30 status_is '.findings == []'
expect_soon 0 "cannot survive" kvctl status
has "doctor" "add two nodes" "$(kvctl doctor --timeout 30s)"

say "two nodes need a third"
expect 0 kvctl cluster add-node
expect 0 kvctl node even --replicas 2 --timeout 60s
has "the warning" "partition 2 (2 replicas) cannot survive the failure of a node; add a third node" "$err"
advised "the oracle (2 replicas), partition 1 (2 replicas)"

say "a resize that spreads single copies says so"
expect 0 kvctl cluster add-node
expect 0 kvctl node resize 3 --replicas 1 --timeout 60s
has "the warning" "(1 replica) cannot survive the failure of a node; run 'kvctl node even --replicas 3'" "$err"
advised "partition 1 (1 replica)"

say "on three machines, node even makes three copies"
for node in 2 3; do expect 0 kvctl node label "$node" shared; done
expect 0 kvctl node even --timeout 60s
has "on two machines" "(1 replica) cannot survive" "$err"
expect 0 kvctl node label 1 first
expect 0 kvctl node label 3 third
expect 0 kvctl node even --timeout 60s
[[ "$err" != *survive* ]] || complain "a warning is left: $err"
await 30 status_is '.findings == []'

say "a command that takes the spare replica away warns too"
expect 0 kvctl node remove 3 --replicas 2 --timeout 60s
has "the warning" "add a third node" "$err"
done_
