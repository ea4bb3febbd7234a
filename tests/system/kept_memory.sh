#!/usr/bin/env bash
# A busy node reuses the memory that its checkpoints free, instead of faulting it in again. With
# KV_REST=1 the test also waits until the node is at rest, and has returned that memory.
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--unsafe-no-sync --checkpoint-mib 16"
start --nodes 1 --partitions 1
pid="$(cat "$KV_CLUSTER/node-1/pid")"
private_kib() { awk '/^RssAnon/ { print $2 }' "/proc/$pid/status"; }
faults() { awk '{ print $10 }' "/proc/$pid/stat"; }
idle_kib="$(private_kib)"

# puts ROUNDS: each has 150 puts of 25 pages, which are too few to start a checkpoint by themselves.
puts() {
    for _ in $(seq "$1"); do
        expect 0 kvbench run -w put -n 150 --value-bytes 100000 --load-only --timeout 60s
        expect 0 kvctl checkpoint --timeout 60s
    done
}

say "once its memory has grown, a put of 25 pages causes few page faults"
puts 4
before="$(faults)"
puts 4
per_put=$((($(faults) - before) / 600))
echo "  $per_put faults per put"
! is_timed || expect 0 test "$per_put" -lt 8

if [ -n "${KV_REST:-}" ]; then
    say "at rest it keeps little more than its history for watches and the log's buffer, 16 MiB each"
    has_returned() { [ "$(private_kib)" -lt $((idle_kib + 38 * 1024)) ]; }
    await 60 has_returned
    echo "  $idle_kib KiB at first, $(private_kib) KiB now"
fi
done_
