#!/usr/bin/env bash
# What the checkpoints that members write by themselves cost: puts of 64 clients on three nodes, beside a cluster that writes none
# meanwhile, in interleaved rounds. (checkpoint.sh measures those that an operator asks all nodes for at once.)
#
# usage: bench/scripts/stagger.sh [BIN [ROUNDS [SECONDS [RECORDS]]]]
set -euo pipefail
bin="$(realpath "${1:-build/bin}")" rounds="${2:-5}" seconds="${3:-6}" records="${4:-1000000}"
export PATH="$bin:$PATH"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-stagger-XXXXXX")"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'for kind in with without; do kvctl cluster destroy -q --dir "$work/$kind" || true; done; rm -rf "$work"' EXIT

# put KIND OPTION...: and a checkpoint, so that the other cluster has the machine to itself.
put() {
    cat "$work/$1"/node-*/data/state/*/data.mdb >/dev/null # some machines take idle pages out of the cache
    kvbench run --cluster "$work/$1" -w put -n "$records" -o json "${@:2}"
    kvctl checkpoint --cluster "$work/$1" --timeout 5m >/dev/null
}
kvctl cluster start --dir "$work/with" --partitions 1 -q >/dev/null
KVD_OPTIONS="--checkpoint-mib 4096 --checkpoint-seconds 86400" kvctl cluster start --dir "$work/without" --partitions 1 -q >/dev/null
for kind in with without; do put "$kind" --load-only -c 256 >/dev/null; done
for round in $(seq "$rounds"); do
    for kind in with without; do put "$kind" --no-load -s "$seconds" -c 64 --seed "$round" >>"$work/$kind.json"; done
done
jq -n -r --slurpfile with "$work/with.json" --slurpfile without "$work/without.json" '
    def figure: map(. * 100 | round / 100) | sort | "\(.[length / 2 | floor]) (\(min)..\(max))";
    def row(name; f): "| \(name) | \($without | map(f | floor) | figure) | \($with | map(f | floor) | figure) | "
        + ([$with, $without] | transpose | map((.[0] | f) / (.[1] | f)) | figure) + " |";
    "| | without checkpoints | with | ratio |", "|---|---|---|---|", row("puts/s"; .run.throughput), row("p99 us"; .run.all.p99_us)'
