#!/usr/bin/env bash
# Damage to what a node keeps only for an absent peer stops neither the node nor a salvage.
# Tests L5 of log.h.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS="--segment-mib 1 --checkpoint-mib 1 --keep-leaders"

write() { for i in $(seq "$2"); do printf '{"op":"put","key":"%s","value":"%0100000d"}\n' "$1$i" 0; done | kvctl pipe --strict --timeout 60s; }
flip() { printf damage | dd of="$1" bs=1 seek=4140 conv=notrunc status=none; }
data="$KV_CLUSTER/node-1/data"

start --nodes 3 --partitions 1
expect 0 write base 100
await 60 status_is '[.groups[1].members[].keys] == [100, 100, 100]'
expect 0 kvctl cluster kill 3
for round in a b c d e; do expect 0 write $round 10; done
await 60 status_is '[.groups[1].members[0, 1].keys] == [150, 150]'
for node in 1 2; do expect 0 kvctl checkpoint $node --timeout 60s; done
expect 0 kvctl cluster kill 1 2
first=("$data"/wal/*.seg) second=("$KV_CLUSTER"/node-2/data/wal/*.seg)
flip "${first[-3]}"

say "check and salvage warn"
expect 0 kvd check "$data"
has "check" "does not need it" "$out"
cp -a "$data" "$work/copy"
expect 0 kvctl salvage "$work/salvaged" "$work/copy" "$KV_CLUSTER/node-2/data" </dev/null
has "salvage" "does not need it" "$out"

say "damage to a needed segment is still refused"
flip "$work/copy/wal/${first[-1]##*/}"
expect 65 kvd check "$work/copy"

say "the node starts, also beside the remains of transfers"
mkdir "$data/state/1.next"
for name in 1.image 1.incoming 1.backup 1.next/data.mdb; do echo junk >"$data/state/$name"; done
expect 0 kvctl cluster restart 1 2 --timeout 60s
expect 0 grep "does not need it" "$KV_CLUSTER/node-1/log"

say "a running leader loses a kept segment, and the peer still catches up"
lead 1 --to 2
expect 0 rm "${second[-3]}"
echo junk >"$KV_CLUSTER/node-3/data/state/1.incoming"
expect 0 kvctl cluster restart 3 --timeout 60s
await 60 test ! -e "${second[-2]}"
await 60 status_is '[.groups[1].members[].keys] == [150, 150, 150]'
done_
