#!/usr/bin/env bash
# A log whose files have been used again is read by the released version.
. "$(dirname "$0")/lib.sh"
export KV_LEVEL_MAX=2 KVD_OPTIONS="--segment-mib 1"
start --nodes 1 --partitions 1
load() { expect 0 kvbench run -w put -n "$1" --value-bytes 10000 --load-only -c 4; }
spare() { compgen -G "$KV_CLUSTER/node-1/data/wal/*.new"; }

load 500
expect 0 kvctl checkpoint
[ "$(df --output=avail -m "$work" | tail -n 1)" -lt 2048 ] || await 20 spare # a disk with less room may keep none
load 150
expect 0 kvctl put last written
expect 0 kvctl cluster kill 1
expect 0 kvctl cluster restart 1 --kvd "$KV_RELEASED/bin/kvd"
expect 0 kvctl get last; same "the last write" written "$out"
expect 0 kvbench run -w get -n 500 --value-bytes 10000 --no-load --closed --operations 2000
expect 1 spare
done_
