#!/usr/bin/env bash
# A single node creates a cluster only when it is told to, and no node serves other machines without
# TLS unless it is told to. A salvage keeps an open cluster open.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/own_network.sh"
cd "$work" || exit 1
ip address add 192.0.2.1/32 dev lo
declare -A pids
trap 'kill -KILL "${pids[@]}" 2>/dev/null; finish' EXIT

# describe HOST [LINE]
describe() {
    printf '%s\n' "cluster: main" "partitions: 1" "nodes:" "  - {id: 1, endpoint: 'tcp://$1:7401'}" "${@:2}" >cluster.yaml
}
# launch ID OPTION...
launch() {
    kvd --node "$1" --dir "volume-$1/data" --segment-mib 1 "${@:2}" 2>>"log-$1" &
    pids[$1]=$!
}
end() { local id; for id; do kill -KILL "${pids[$id]}" && wait "${pids[$id]}" 2>/dev/null; done; }
main() { KV_CLUSTER="$work/cluster.yaml" kvctl --timeout 60s "$@"; }
refuses() { expect 78 timeout 30 kvd --node "$1" --dir "volume-$1/data" "${@:2}"; has "the remedy" "security: none" "$err"; }
mkdir volume-{1,2,3} unmounted

say "a node that is alone creates no cluster, and no file, without 'kvd init'"
describe 127.0.0.1
sed s/7401/7409/ cluster.yaml >elsewhere.yaml
timeout 30 kvd --config elsewhere.yaml --node 1 --dir unmounted/data 2>unmounted.log &
pids[unmounted]=$! # It listens for some seconds, and is judged at the end.
expect 2 kvd init
expect 74 kvd init missing/data
expect 0 kvd init volume-1/data
launch 1 --config cluster.yaml
expect 0 main put a 1
expect 0 kvd init volume-1/data
has "a second init" "nothing was changed" "$out"

say "a node with a public address does not join a cluster on loopback"
expect 0 main node add 192.0.2.1:7402
refuses 2 --join 127.0.0.1:7401

say "an edited endpoint does not open the cluster"
end 1
describe 192.0.2.1
refuses 1 --config cluster.yaml

say "the nodes that join a cluster with 'security: none' need no option"
describe 192.0.2.1 "security: none"
launch 1 --config cluster.yaml
is_moved() { [[ "$(main node list)" = *192.0.2.1:7401* ]]; }
await 30 is_moved
rm -r volume-2/data
expect 0 main node add 192.0.2.1:7403
for id in 2 3; do launch $id --join 192.0.2.1:7401; done
KV_CLUSTER=cluster.yaml await 30 status_is '[.nodes[].reachable] == [true, true, true]'

say "on three machines, a new partition gets three replicas, and so do the old ones"
expect 0 main partition add --yes --timeout 300s
same "replicas on each node" "3 3 3" "$(main node list -o json | jq '.nodes[].members' | xargs)"
end 2
launch 2 --join 192.0.2.1:7401
KV_CLUSTER=cluster.yaml await 60 kvctl status

say "the first node returns with an empty disk and the file that names no other"
id="$(main status -o json | jq -r .id)"
end 1
rm -r volume-1/data
launch 1 --config cluster.yaml --or-join
KV_CLUSTER=cluster.yaml await 60 status_is ".healthy and .id == \"$id\" and (.degraded | not)"
same "the value" 1 "$(main get a)"

say "the salvage of an open cluster with users restores without certificates"
expect 0 main user add ann --role reader
expect 0 main put a 2
end 1 2 3
expect 0 kvctl salvage saved.kvb volume-*/data
describe 127.0.0.1
sed -i 's/^partitions: 1/partitions: 2/' cluster.yaml
expect 0 kvd restore --config cluster.yaml --node 1 --dir restored saved.kvb

say "the node without its volume has given up"
expect 69 wait "${pids[unmounted]}"
has "the remedy" "kvd init unmounted/data" "$(cat unmounted.log)"
same "its files" "" "$(ls -A unmounted)"
done_
