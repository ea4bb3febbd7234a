#!/usr/bin/env bash
# One node of three has a full disk: it gives up its groups, gets none, and all writes succeed.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS="--segment-mib 1 --reserve-mib 30"

disk="$work/disk" data="$KV_CLUSTER/node-2/data"
mkdir "$disk"
mount -t tmpfs -o size=80m kv-test "$disk" 2>/dev/null || { echo "skipped: cannot mount a small file system"; exit 77; }
trap 'umount -l "$data" "$disk"; finish' EXIT
leads_nothing() { status_is '[.groups[].leader] | all(. == 1 or . == 3)'; }

start --nodes 3 --partitions 3
expect 0 kvctl cluster kill 2
expect 0 cp -a "$data/." "$disk"
expect 0 mount --bind "$disk" "$data"
expect 0 kvctl cluster restart 2 --timeout 60s
for group in 0 1; do lead $group --to 2; done

say "it gives up its groups, although an operator has chosen it"
head -c 55M /dev/zero >"$disk/filler"
await 30 status_is '.nodes[1].no_space'
await 30 leads_nothing
for key in {1..9}; do expect 0 kvctl put "k$key" 1 --timeout 30s; done

say "it gets no group until it has room again"
expect_soon 5 "has disk space" kvctl leader transfer 1 --to 2 --timeout 1s
rm "$disk/filler"
lead 1 --to 2
done_
