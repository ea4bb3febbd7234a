#!/usr/bin/env bash
# Nodes that an operator starts by hand. Doctor notes that they share a host, and finds an election
# timeout that is too short for a link.
# shellcheck disable=SC2154 # lib.sh sets work and err
. "$(dirname "$0")/../system/own_network.sh"

ip address add 192.0.2.1/32 dev lo
export KV_CLUSTER="$work/cluster.yaml"
printf '%s\n' "cluster: hosts" "security: none" "partitions: 1" "nodes:" >"$KV_CLUSTER"
for node in 1 2 3; do echo "  - {id: $node, endpoint: 'tcp://192.0.2.1:740$node'}"; done >>"$KV_CLUSTER"
trap 'jobs -p | xargs -r kill; wait; finish' EXIT
doctor_finds() { [[ "$(kvctl doctor)" = *"$1"* ]]; }

say "an election timeout out of range is refused"
expect 2 kvd --config "$KV_CLUSTER" --node 1 --dir "$work/unused" --election-ms 99
has "the error" "at least 100" "$err"

say "three unlabelled nodes on one host"
for node in 1 2 3; do
    : >"$work/links-$node"
    KV_LINK_FAULTS="$work/links-$node" kvd --config "$KV_CLUSTER" --node $node --dir "$work/data-$node" \
        --election-ms 900 >"$work/log-$node" 2>&1 &
done
await 60 kvctl status
await 60 status_is 'any(.findings[]; .kind == "shared_host")'
same "how doctor reports it" 1 "$(kvctl doctor | grep -c '^note.*with one host (group 0 with 192.0.2.1)')"

say "with labels, it is no guess"
for node in 1 2 3; do expect 0 kvctl node label $node db1; done
await 60 status_is '[.findings[].kind | select(startswith("shared"))] == ["shared_machine"]'

say "a long link"
echo "3 delay_us=310000" >"$work/links-2"
await 60 doctor_finds "and an election timeout of 900 ms"
done_
