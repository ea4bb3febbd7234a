#!/usr/bin/env bash
# MPUTs and transfers that span two partitions, with and without the option bundle_transactions, in
# interleaved rounds. Prints medians and ranges. usage: bundles.sh [BIN [ROUNDS [SECONDS]]]
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
rounds="${2:-5}" seconds="${3:-1}"
work="$(mktemp -d)"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q >/dev/null 2>&1; rm -rf "$work"' EXIT
kvctl cluster start --partitions 2 --timeout 60s -q >/dev/null

ticks() {
    local file
    for file in "$KV_CLUSTER"/node-*/pid; do cat "/proc/$(cat "$file")/stat"; done |
        awk '{ sum += $14 + $15 } END { print sum }'
}

# measure WORKLOAD OPTION
measure() {
    local before
    before="$(ticks)"
    KV_BUNDLE_TRANSACTIONS="$2" kvbench run -w "$1" -n 20000 --no-load --multi 100 --clients 64 \
        --seconds "$seconds" -o json >"$work/run"
    jq ".run | {rate: .throughput, cpu: ($(($(ticks) - before)) / .operations)}" "$work/run"
}

echo "| workload | bundled, commands/s | rate, times unbundled | nodes' CPU time, times unbundled |"
echo "|---|---|---|---|"
for workload in put transfer; do
    kvbench run -w "$workload" -n 20000 --load-only >/dev/null
    for _ in $(seq "$rounds"); do
        { measure "$workload" 0 && measure "$workload" 1; } | jq -s .
    done | jq -sr --arg workload "$workload" '
        def figure: sort | "\(.[length / 2 | floor]) (\(min)..\(max))";
        def ratio(f): map((.[1] | f) / (.[0] | f) * 100 | round / 100) | figure;
        "| \($workload) | \(map(.[1].rate | round) | figure) | \(ratio(.rate)) | \(ratio(.cpu)) |"'
done
