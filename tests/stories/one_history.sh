#!/usr/bin/env bash
# An empty node never starts a second history of a group that exists, however old its cluster file is.
. "$(dirname "$0")/../system/lib.sh"

fill() { seq 100 | sed 's/.*/{"op":"put","key":"k&","value":"v"}/' | kvctl pipe --timeout 60s >/dev/null; }
keys() { kvctl scan --timeout 30s | wc -l; }
has_kind() { status_is "any(.findings[]; .kind == \"$1\")"; }
wipe() {
    for node in "$@"; do
        kvctl cluster kill "$node" -q
        rm -r "$KV_CLUSTER/node-$node/data"
    done
}
launch() { kvctl cluster restart "$@" -q --timeout 1ms 2>/dev/null; }

say "the only replica of a partition loses its disk: it is not replaced by an empty one"
start --nodes 3 --replicas 1
fill
kvctl cluster kill 2 -q
mv "$KV_CLUSTER/node-2/data" "$work/kept"
launch 2
await 30 has_kind replica_lost
expect_soon 9 "only replica of group 1" kvctl status
wipe 2
mv "$work/kept" "$KV_CLUSTER/node-2/data"
expect 0 kvctl cluster restart 2

say "the partition gets two more replicas, and its first one loses its disk"
expect 0 kvctl node even --replicas 3 --timeout 60s
wipe 2
await 30 status_is 'all(.groups[]; .leader != null)'
expect 0 kvctl cluster restart 2 --timeout 60s
await 60 kvctl status
same "keys" 100 "$(keys)"

say "while the other nodes are down, an empty one waits for them"
kvctl cluster kill 1 3 -q
wipe 2
launch 2
await 30 has_kind bootstrap_waits
expect_soon 9 "node 1, 3" kvctl status
await 30 status_is 'all(.groups[]; .leader == null)'
expect 0 kvctl cluster restart 1 3 --timeout 60s
await 60 kvctl status
same "keys" 100 "$(keys)"
same "data that were set aside" "" "$(find "$KV_CLUSTER" -name '*.damaged-*')"
expect 0 kvctl cluster destroy -q

say "a node crashes just before it bootstraps; the others form their groups and restart; it still bootstraps"
start --nodes 3 --replicas 1
others_lead() { status_is '[.groups[].leader] == [1, null, 3]'; }
wipe 1 2 3
KVD_NEW_CLUSTER=1 KV_FAILPOINTS=wal.before_write=kill launch 2 # It is ready first.
launch 1 3
await 30 grep -q wal.before_write "$KV_CLUSTER/node-2/log"
await 60 others_lead
kvctl cluster kill 1 3 -q
launch 1 3
await 60 others_lead
launch 2
await 60 kvctl status
expect 0 fill
same "keys" 100 "$(keys)"
expect 0 kvctl cluster destroy -q

say "an empty node whose file has other partitions than the cluster does not stay"
start --partitions 2
wipe 3
sed 's/^partitions: 2/partitions: 1/' "$KV_CLUSTER/cluster.yaml" >"$work/other.yaml"
expect 65 timeout 30 kvd --config "$work/other.yaml" --node 3 --dir "$work/other"
has "why" "differ in partitions or groups" "$err"
same "groups that it has joined" "" "$(grep "follows in term" <<<"$err")"
expect 0 kvctl cluster destroy -q

say "of two nodes, the one with the data stays"
start --nodes 2 --partitions 2
wipe 2
sed 's/^partitions: 2/partitions: 1/' "$KV_CLUSTER/cluster.yaml" >"$work/other.yaml"
expect 65 timeout 30 kvd --config "$work/other.yaml" --node 2 --dir "$work/second"
await 30 status_is '.nodes[0].reachable'
expect 0 kvctl cluster destroy -q

say "a cluster has grown from one node, whose file names no other"
start --nodes 1
fill
cp "$KV_CLUSTER/cluster.yaml" "$work/first.yaml"
expect 0 kvctl cluster add-node
expect 0 kvctl cluster add-node
expect 0 kvctl node even --replicas 3 --timeout 60s
id="$(status_of .id)"
first() {
    rm -rf "$work/first"
    kvd --config "$work/first.yaml" --node 1 --dir "$work/first" "$@" 2>"$work/first.log" &
    pid=$!
}
trap 'kill -9 "$pid" 2>/dev/null; finish' EXIT
first_is() { KV_CLUSTER="$work/first.yaml" status_is "$1"; }
wipe 1

say "if it is told to begin another cluster while the others are away, it reports them later"
kvctl cluster pause 2 3 -q
KVD_NEW_CLUSTER=1 first
await 30 first_is ".healthy and .id != null and .id != \"$id\""
kvctl cluster resume 2 3 -q
await 30 first_is 'any(.findings[]; .kind == "other_cluster") and (.healthy | not)'
same "keys at the others" 100 "$(KV_ENDPOINTS="$(sed -n 's,.*tcp://\([0-9.:]*\).*,\1,p' "$KV_CLUSTER/cluster.yaml" | tail -n 1)" KV_CLUSTER='' keys)"

say "otherwise it waits for them, and returns to its cluster"
kill -9 "$pid" && wait "$pid"
kvctl cluster pause 2 3 -q
first --or-join
await 30 grep -q "waits for a cluster to contact it" "$work/first.log"
kvctl cluster resume 2 3 -q
await 60 first_is ".id == \"$id\""
await 60 kvctl status
same "keys" 100 "$(keys)"
same "data that were set aside" "" "$(find "$KV_CLUSTER" -name '*.damaged-*')"
done_
