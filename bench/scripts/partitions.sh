#!/usr/bin/env bash
# What more partitions, more clients and a slow disk cost on the same three nodes, in interleaved rounds.
# usage: partitions.sh [BIN...]      ROUNDS=5 RUN_SECONDS=2 CASES="wide single scans crowd slow-disk"
set -euo pipefail
[ $# -gt 0 ] || set -- build/bin
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")" bins=("$@") records=(-n 20000 --value-bytes 100)
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS

# on INDEX CLUSTER PROGRAM ARGUMENT...
on() { KV_CLUSTER="$work/$1-$2" "${bins[$1]}/$3" "${@:4}"; }
destroy() {
    for cluster in "$work"/*/; do
        [ ! -d "$cluster" ] || KV_CLUSTER="$cluster" "${bins[0]}/kvctl" cluster destroy -q || true
    done
}
trap 'destroy; rm -rf "$work"' EXIT

# start PARTITIONS: one cluster for each build, with its leaders spread.
start() {
    for i in "${!bins[@]}"; do
        on "$i" "$1" kvctl cluster start --nodes 3 --partitions "$1" >/dev/null
        for group in $(seq "$1"); do
            on "$i" "$1" kvctl leader transfer "$group" --to $((group % 3 + 1)) >/dev/null
        done
        on "$i" "$1" kvbench run -w put "${records[@]}" -c 256 --load-only >/dev/null
    done
}

# run INDEX PARTITIONS OPTION...
run() { on "$1" "$2" kvbench run "${records[@]}" --no-load --warmup 0 --seconds "${RUN_SECONDS:-2}" -o json "${@:3}"; }

# row NAME FIGURE RUN...: FIGURE is a jq expression over the results of the runs, as an array.
row() {
    for _ in $(seq "${ROUNDS:-5}"); do
        for i in "${!bins[@]}"; do
            # shellcheck disable=SC2086 # a run is several words
            for one in "${@:3}"; do run "$i" $one; done | jq -cs "{bin: $i, figure: ($2), rate: .[0].run.throughput}"
        done
    done | jq -rs --arg name "$1" '
        def spread(scale): sort | map(. * scale | round / scale) | "\(.[length / 2 | floor]) (\(.[0])..\(.[-1]))";
        "| \($name) | \(group_by(.bin) | map("\(map(.figure) | spread(100)) | \(map(.rate) | spread(1))") | join(" | ")) |"'
}
ratio='.[0].run.throughput / .[1].run.throughput'

echo "| case$(printf ' | %s: result | commands/s' "${bins[@]}") |"
for case in ${CASES:-wide single scans crowd slow-disk}; do
    case "$case" in
        wide)
            for partitions in 1 4; do start $partitions; done
            row "MGET of 10 keys, 4 partitions relative to 1" "$ratio" "4 -w get -k 10 -c 64" "1 -w get -k 10 -c 64"
            row "MPUT of 10 keys, 4 partitions relative to 1" "$ratio" "4 -w put -k 10 -c 64" "1 -w put -k 10 -c 64"
            ;;
        single)
            for partitions in 1 16; do start $partitions; done
            row "get, 16 partitions relative to 1" "$ratio" "16 -w get -c 64" "1 -w get -c 64"
            row "put, 16 partitions relative to 1" "$ratio" "16 -w put -c 64" "1 -w put -c 64"
            ;;
        scans)
            # YCSB's records of 1 kB. A connection takes 16 scans of 63 partitions at a time.
            records=(-n 20000 --value-bytes 1000)
            for partitions in 1 63; do start $partitions; done
            row "YCSB E, 63 partitions relative to 1" "$ratio" "63 -w e -c 16" "1 -w e -c 16"
            records=(-n 20000 --value-bytes 100)
            ;;
        crowd)
            start 8
            row "MPUT of 10 keys on 8 partitions, 512 clients relative to 64" "$ratio" "8 -w put -k 10 -c 512" "8 -w put -k 10 -c 64"
            ;;
        slow-disk)
            start 1
            for i in "${!bins[@]}"; do
                KV_FAILPOINTS=wal.before_sync=delay:4@1+ on "$i" 1 kvctl cluster restart 1 2 3 >/dev/null
            done
            row "p50 of gets beside 5 % writes when a sync takes 4 ms, in ms" '.[0].run.by_operation.READ.ok.p50_us / 1000' "1 -w b -c 64"
            ;;
        *)
            echo "partitions: no case $case" >&2
            exit 2
            ;;
    esac
    destroy
done
