#!/usr/bin/env bash
# A replacement can be cancelled, and a node finds its way back when all that it knew are gone; with TLS.
. "$(dirname "$0")/../system/lib.sh"

nodes_are() { kvctl node list -o json | strict_jq -e ".nodes | $1"; }
address_of() { nodes_are ".[$1 - 1].endpoint" | tr -d '"' | sed 's,tcp://,,'; }
is_back() { status_is '.healthy and (.degraded or .recovering | not) and (.nodes | length) == 3'; }
trap 'kill -9 $(jobs -p) 2>/dev/null; finish' EXIT

start --secure --partitions 1
expect 0 kvctl put k v
cp "$KV_CLUSTER/cluster.yaml" "$KV_CLUSTER/old.yaml"
one="$(address_of 1)" three="$(address_of 3)"

say "another name of a member is recognised"
expect 4 kvctl node add "localhost:${one#*:}"
has "who it is" "is already node 1" "$err"

say "removing the new node cancels a replacement with a wrong address"
is_begun() { exits 6 kvctl node replace 3 127.0.0.1:1 --timeout 300ms && nodes_are 'length == 4'; }
await 60 is_begun
expect 6 kvctl node replace 3 127.0.0.1:1 --timeout 300ms; has "a repetition" "node 4 was added earlier" "$err"
has "a repetition prints what the first run did" "node 4 added. Start it:" "$out"
expect 4 kvctl node replace 3 127.0.0.1:2; has "the way out" "remove or replace that node" "$err"
expect 0 kvctl node remove 4 --timeout 60s; has "who stays" "node 3, which stays" "$err"
await 30 nodes_are 'map([.state, .members]) == [["in", 2], ["in", 2], ["in", 2], ["out", 0]]'
await 30 kvctl status

say "node 3 is down while both others are replaced"
kvctl cluster kill 3 -q
for old in 1 2; do
    expect 0 kvctl cluster add-node
    expect 0 kvctl node remove "$old" --timeout 60s
    kvctl cluster kill "$old" -q
done
returns() { # OPTION...
    kvd --node 3 --dir "$KV_CLUSTER/node-3/data" "$@" 2>>"$KV_CLUSTER/node-3/log" &
    await 60 is_back
    # It may count as a voter a moment before it has the new cluster map.
    await 30 exits 7 kvctl get k --stale --endpoints "$three" --identity "$KV_CLUSTER/keys/node-1.pem"
    kill -9 $! && wait $! 2>/dev/null
    rm -r "$KV_CLUSTER/node-3/data"
}
say "it returns with its data and its old file; without data; and by --join to a node that is gone"
returns --config "$KV_CLUSTER/old.yaml"
returns --config "$KV_CLUSTER/old.yaml"
returns --join "$one" --listen "$three" --identity "$KV_CLUSTER/keys/node-3.pem"
expect 0 kvctl get k --timeout 30s
done_
