#!/usr/bin/env bash
# What commands over two partitions cost beside those on one: updates of two keys, three nodes, leaders apart, in interleaved rounds.
# usage: cross.sh [BIN...]      ROUNDS=5 RUN_SECONDS=2 CASES="CLIENTS:PERCENT ..."; each is compared with 0 % of as many clients
set -euo pipefail
[ $# -gt 0 ] || set -- build/bin
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")" bins=("$@")
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS

# on INDEX PROGRAM ARGUMENT...
on() { KV_CLUSTER="$work/$1" "${bins[$1]}/$2" "${@:3}"; }
syncs() { on "$1" kvctl status -o json | jq '[.nodes[].log_syncs] | add' || true; }
trap 'for i in "${!bins[@]}"; do on "$i" kvctl cluster destroy -q || true; done; rm -rf "$work"' EXIT

for i in "${!bins[@]}"; do
    on "$i" kvctl cluster start --nodes 3 --partitions 2 >/dev/null
    for group in 1 2; do on "$i" kvctl leader transfer $group --to $group >/dev/null; done
    on "$i" kvbench run -w put -n 100000 -c 256 --load-only >/dev/null
done
for _ in $(seq "${ROUNDS:-5}"); do
    for case in ${CASES:-1:0 1:100 512:0 512:1 512:10}; do
        for i in "${!bins[@]}"; do
            before="$(syncs "$i")"
            on "$i" kvbench run -w put -n 100000 --no-load -c "${case%:*}" -k 2 --multi "${case#*:}" --warmup 0 \
                --seconds "${RUN_SECONDS:-2}" -o json >"$work/run"
            jq -c --arg bin "${bins[$i]}" "{\$bin, clients: ${case%:*}, share: ${case#*:}, rate: .run.throughput,
                p50: (.run.all | .ok // .).p50_us, syncs: (($(syncs "$i") - $before) / .run.throughput / ${RUN_SECONDS:-2})}" "$work/run"
        done
    done
done >"$work/runs"

jq -rs '
    def spread(scale): sort | map(. * scale | round / scale) | "\(.[length / 2 | floor]) (\(.[0])..\(.[-1]))";
    def to($base; field): [map(field), ($base | map(field))] | transpose | map(.[0] / .[1]) | spread(100);
    "| programs | clients | % on two | commands/s | to 0 % | p50 us | to 0 % | syncs |", "|---|---|---|---|---|---|---|---|",
    (group_by([.clients, .bin])[] | group_by(.share) | .[0] as $base | .[]
        | [.[0].bin, .[0].clients, .[0].share, (map(.rate) | spread(1)), to($base; .rate), (map(.p50) | spread(1)), to($base; .p50),
            (map(.syncs) | spread(100))] | "| \(join(" | ")) |")' "$work/runs"
