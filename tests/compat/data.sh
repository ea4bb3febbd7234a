#!/usr/bin/env bash
# A store, its cluster file and a backup, all written by the released version, open whole.
. "$(dirname "$0")/lib.sh"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
rows() { kvctl scan --encoding hex "$@" | md5sum; }
places() { kvctl where moved1 moved2 made1 made2; }

fill() {
    for i in $(seq 200); do echo "{\"op\":\"put\",\"key\":\"$1$i\",\"value\":\"v$i\"}"; done | kvctl pipe &&
        head -c 300000 /dev/urandom | kvctl put "$1large" - && kvctl put "$1empty" "" && kvctl incr "$1number" 7 &&
        kvctl put --encoding escape "$1\\x00\\xff" '\x00' && kvctl put "$1ttl" 1 --ttl 60m && kvctl delete "${1}5" &&
        kvctl put "moved$2" m && kvctl move "moved$2" --to $((3 - $(kvctl where -q "moved$2"))) &&
        kvctl create "made$2" c --on $((3 - $(kvctl where -q "made$2")))
}

say "the released version writes: a checkpoint, and a log behind it"
old start --nodes 3 --partitions 2
expect 0 old fill a 1
expect 0 old kvctl checkpoint
expect 0 old fill b 2
expect 0 old kvctl backup "$work/backup"
backed_up="$(old rows)" placed="$(old places)"
session="$(old kvctl session open --ttl 10m)"
expect 0 old kvctl put bound 1 --session "$session"
written="$(old rows)"
token="$(old kvctl lock locked --ttl 10m)"
expect 0 old kvctl put brief 1 --ttl 3s
expect 0 old kvctl cluster kill 1 2 3

say "this one opens it"
start
await 20 status_is '.id != null'
expect 4 kvctl put locked 1 --no-wait
expect 0 kvctl unlock "$token"
await 20 exits 3 kvctl get brief
same "every row" "$written" "$(rows)"
same "so many" 413 "$(kvctl scan --encoding hex | wc -l)"
same "every place" "$placed" "$(places)"
expect 0 kvctl session end "$session"
await 20 exits 3 kvctl get bound

say "and what it has made of it"
expect 0 kvctl checkpoint
expect 0 kvctl cluster stop
expect 65 old kvd --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$KV_CLUSTER/node-1/data"
start
same "every row" "$backed_up" "$(rows)"

say "the backup"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore "$work/backup" --dir "$KV_CLUSTER" --timeout 60s
same "every row" "$backed_up" "$(rows)"
same "every place" "$placed" "$(places)"
done_
