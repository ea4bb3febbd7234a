#!/usr/bin/env bash
# Nodes whose restores differ in any way form no group, and say why. kvd restore takes any empty directory.
. "$(dirname "$0")/../system/lib.sh"

data() { echo "$KV_CLUSTER/node-$1/data"; }
restore() { # NODE BACKUP OPTION...
    rm -rf "$(data "$1")"
    expect 0 kvd restore --config "$KV_CLUSTER/cluster.yaml" --node "$1" --dir "$(data "$1")" "${@:3}" "$work/$2"
}
launch() { kvctl cluster restart "$@" -q --timeout 1ms 2>/dev/null; }
told() { status_is "any(.findings[]; .kind == \"origin_differs\" and (.text | test(\"$1\")))"; }

start
expect 0 kvctl rebalance keys
expect 0 kvctl put money 1000
expect 0 kvctl backup "$work/one"
expect 0 kvctl put money 5
expect 0 kvctl backup "$work/two"
kvctl cluster kill 1 2 3 -q

say "node 1 comes from another backup"
restore 1 one
restore 2 two
restore 3 two
launch 1 2 3
await 30 told "backup of .* but node 1 was restored from the backup of .*kvd restore"
expect 0 kvctl get money --timeout 30s; same "the majority's value" 5 "$out"
expect 9 kvctl doctor
await 30 grep "node 1 was restored from the backup" "$KV_CLUSTER/node-1/log"
await 30 status_is '.nodes[0].reachable | not'

say "from the same backup, with another clock"
restore 1 two --clock "$(date +%s%6N)"
launch 1
await 30 told "but node 1 with [0-9]+"
await 30 status_is 'all(.groups[].members[]; .node != 1 or .leader == 0)'

say "with another layout of groups"
kvctl cluster kill 1 -q
sed '/^groups:/,$d' "$KV_CLUSTER/cluster.yaml" >"$work/other.yaml"
printf 'groups:\n  - {id: 0, members: [1, 2, 3]}\n  - {id: 1, members: [1]}\n  - {id: 2, members: [1, 2, 3]}\n' >>"$work/other.yaml"
restore 1 two --config "$work/other.yaml"
launch 1
await 30 told "differ in partitions or groups"

say "an empty node joins the restored ones"
kvctl cluster kill 1 -q
rm -r "$(data 1)"
launch 1
await 60 status_is '.healthy and .id != null and .findings == []'
lead "$(kvctl where money -o json | jq '.. | .partition? // empty')" --to 1
expect 0 kvctl get money; same "its value" 5 "$out"
expect 0 kvctl rebalance status -o json; has "the planner after a restore" '"keys"' "$out"

say "a node that was removed before a restore does not give new clients the old cluster's id"
cp "$KV_CLUSTER/cluster.yaml" "$work/three.yaml"
expect 0 kvctl cluster add-node --timeout 60s
removed="$(kvctl node list -o json | jq -r '.nodes[3].endpoint')"
cp "$KV_CLUSTER/cluster.yaml" "$work/four.yaml"
expect 0 kvctl node remove 4 --timeout 60s
await 30 grep "node 4 was removed" "$KV_CLUSTER/node-4/log"
expect 0 kvctl cluster kill 1 2 3
running="$(cat "$KV_CLUSTER/node-4/pid")"
cp "$work/three.yaml" "$KV_CLUSTER/cluster.yaml"
for node in 1 2 3; do restore $node two; done
launch 1 2 3
await 60 status_is '.id != null'
expect 0 kvctl get money --endpoints "$removed" --timeout 30s; same "while it still runs" 5 "$out"
expect 0 kill "$running"
await 30 kvd check "$(data 4)"
await 60 status_is '.healthy and .id != null'
same "the formats of restored checkpoints" "[4]" "$(status_of '[.nodes[].checkpoint_formats[]] | unique')"
kvd --config "$work/four.yaml" --node 4 --dir "$(data 4)" 2>"$work/removed" &
expect 0 kvctl get money --endpoints "$removed" --timeout 30s; same "its value" 5 "$out"
kill $! && wait $!

say "directories that exist"
into() { kvd restore --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$1" "$work/two"; }
mkdir -p "$work/slash" "$work/disk/lost+found" "$work/used" "$work/target" "$work/mounted"
ln -s target "$work/link"
for directory in missing/ slash/ disk link; do
    expect 0 into "$work/$directory"
    expect 0 kvd check "$work/$directory"
done
expect 0 test -d "$work/disk/lost+found" -a -L "$work/link"
if mount -t tmpfs kv-test "$work/mounted" 2>/dev/null; then
    expect 0 into "$work/mounted"
    expect 0 kvd check "$work/mounted"
    umount "$work/mounted"
fi
touch "$work/used/notes"
for directory in used disk; do expect 69 into "$work/$directory"; done
expect 0 kvd check "$work/disk"

say "a restore that is killed at any rename leaves nothing to start on, and can be repeated"
for ((rename = 1; ; rename++)); do
    rm -rf "$work/slash" && mkdir "$work/slash"
    KV_FAILPOINTS="file.rename=kill@$rename" into "$work/slash" 2>/dev/null && break
    expect 65 kvd --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$work/slash"
    has "rename $rename" "run 'kvd restore' again" "$err"
    expect 0 into "$work/slash"
done 2>/dev/null
expect 0 test "$rename" -gt 5
done_
