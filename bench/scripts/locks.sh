#!/usr/bin/env bash
# Waiting for locks (docs/bench/procedures.md): prints the median and range of each measure. With the kvd
# of another version, its rounds are interleaved, and it gets a column too.
# usage: locks.sh BIN [ROUNDS [OTHER_KVD]]
set -euo pipefail
bin="$(realpath "$1")"
servers=("$bin/kvd" ${3:+"$3"})
work="$(mktemp -d)"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
export KV_CLUSTER="$work/cluster"
trap '"$bin/kvctl" cluster destroy >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

for _ in $(seq "${2:-5}"); do
    for column in "${!servers[@]}"; do
        "$bin/kvctl" cluster start --partitions 2 --kvd "${servers[column]}" >/dev/null
        "$bin/kvctl" upgrade --timeout 30s >/dev/null
        endpoints="$("$bin/kvctl" status -o json | jq -r '[.nodes[].endpoint] | join(",")')"
        "$bin/kvlocks" "$endpoints" | sed "s/^/$column\t/" >>"$work/rows"
        "$bin/kvctl" cluster destroy >/dev/null
    done
done

echo "| measure | ${servers[0]} | ${3:+$3 |}"
jq -R -s -r '
    [split("\n")[] | select(. != "") | split("\t")] | to_entries | group_by(.value[1]) | sort_by(.[0].key)[]
    | map(.value) | [.[0][1], (group_by(.[0])[] | map(.[2] | tonumber) | sort
        | "\(.[length / 2 | floor]) (\(first)..\(last))")]
    | "| \(join(" | ")) |"
' "$work/rows"
