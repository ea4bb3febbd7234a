#!/usr/bin/env bash
# A node with default options needs address space in proportion to its data, and not to
# --state-gib-max: it starts, grows its checkpoint, compacts it and restarts within 8 GiB.
. "$(dirname "$0")/lib.sh"
ulimit -v $((8 * 1024 * 1024))
export KVD_OPTIONS=--unsafe-no-sync
start --nodes 1 --partitions 4

say "one checkpoint outgrows its first map of 64 MiB"
head -c 1000000 /dev/urandom >"$work/value"
for round in 1 2; do
    for i in $(seq 45); do expect 0 kvctl put --read-files "{one}$round.$i" "@$work/value"; done
    expect 0 kvctl checkpoint --timeout 60s
done
same "large checkpoints" 1 "$(find "$KV_CLUSTER" -name data.mdb -size +80M | wc -l)"
intact() { kvctl get "$1" | head -c 1000000 | cmp - "$work/value"; }
expect 0 intact "{one}1.1"

say "it is compacted, and read after a restart"
expect 0 kvctl compact --timeout 60s
expect 0 kvctl cluster restart 1 --timeout 60s
expect 0 intact "{one}2.45"
await 30 kvctl status
done_
