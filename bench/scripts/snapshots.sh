#!/usr/bin/env bash
# What snapshots, interactive transactions and import cost, on 3 nodes with 2 partitions. Each line is a ratio, taken round by
# round: its median and range. KV_ROWS=1000000 rows are loaded and imported, each time into a new cluster.
#
# usage: bench/scripts/snapshots.sh [BIN [ROUNDS [IMPORT_ROUNDS]]]
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
rows="${KV_ROWS:-1000000}"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-snapshots-XXXXXX")"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q || true; rm -rf "$work"' EXIT

new_cluster() {
    [ ! -e "$KV_CLUSTER" ] || kvctl cluster destroy -q
    kvctl cluster start >/dev/null
}

# rate COMMAND...: rows per second.
rate() {
    local began="${EPOCHREALTIME/[.,]/}"
    "$@" >/dev/null
    echo $((rows * 1000000 / (${EPOCHREALTIME/[.,]/} - began)))
}

new_cluster
node="$(kvctl status -o json | jq -r '.nodes[0].endpoint')"
for _ in $(seq "${2:-5}"); do kvsnapshots "$node"; done >"$work/rounds"
for _ in $(seq "${3:-3}"); do
    new_cluster
    load="$(rate kvbench run --workload put --records "$rows" --clients 256 --load-only)"
    # In random order, like the keys of the load.
    [ -e "$work/rows" ] || kvctl export -q | shuf >"$work/rows"
    new_cluster
    import="$(rate kvctl import "$work/rows")"
    echo "{\"load\":$load,\"import\":$import}"
done >>"$work/rounds"

jq -rs '
    def spread: sort | "\(.[length / 2 | floor]) (\(.[0])..\(.[-1]))";
    def row($title; a; b): map(select(b) | [a, b])
        | "| \($title) | \(map(.[0]) | spread) | \(map(.[1]) | spread) | \(map(.[0] / .[1] * 100 | round / 100) | spread) |";
    "| A against B | A | B | A / B |", "|---|---|---|---|",
    row("puts/s with a snapshot open, and without"; .puts_beside; .puts),
    row("us to open a snapshot of those keys, and of a put"; .open_us; .put_us),
    row("us that the slowest put is delayed by that, and of a put"; .slowest_us - .put_us; .put_us),
    row("us of `kv_transact` on two keys, and of a `txn`"; .transact_us; .txn_us),
    row("rows/s of `kvctl import`, and of the load of `kvbench`"; .import; .load)' "$work/rounds"
