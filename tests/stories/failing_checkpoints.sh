#!/usr/bin/env bash
# A node whose checkpoints fail refuses writes when its write buffer is full, says why, and accepts
# them again after deletes. A limit on the size of its files stands in for a quota.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS="--segment-mib 1 --write-buffer-mib 8"

put() { printf '{"op":"put","key":"k%s","value":"%0500000d"}\n' "$1" 0 | kvctl pipe --strict --timeout 500ms; }
is_refused() {
    key=$((key % 8 + 1))
    [[ "$(put "$key")" == *NO_SPACE* ]]
}

start --nodes 1 --partitions 2
expect 0 prlimit --pid "$(cat "$KV_CLUSTER/node-1/pid")" --fsize=1900000
for key in {1..8}; do expect 0 kvctl create "k$key" 0 --on 1 --timeout 30s; done
expect 0 kvctl create healthy 0 --on 2 --timeout 30s
await 60 is_refused
expect_soon 8 "no room for a checkpoint" kvctl put k1 1 --timeout 500ms
has "the cause" "quota" "$err"
expect_soon 9 "it rejects writes" kvctl status
expect 0 grep "checkpoint.*quota" "$KV_CLUSTER/node-1/log"

say "also if a healthy partition takes part"
expect_soon 8 "no room for a checkpoint" kvctl mput k1 1 healthy 1 --timeout 500ms

say "other partitions, reads and deletes pass, and then writes do"
expect 0 kvctl put healthy 2 --timeout 30s
expect 0 kvctl get k1 --timeout 30s
for key in {1..8}; do expect 0 kvctl delete "k$key" --timeout 30s; done
expect 0 kvctl put k1 1 --timeout 30s
await 30 kvctl status
done_
