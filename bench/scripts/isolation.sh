#!/usr/bin/env bash
# What a distant partition costs the commands that do not need it, and what an offer costs. Nodes 4
# to 6 hold partition 2, and nodes 1 to 3 all other groups. Each round runs with `kvd --isolation`
# auto and off. The table has medians and ranges.
# usage: isolation.sh [BIN]      ROUNDS=3 RUN_SECONDS=4
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q || true; rm -rf "$work"' EXIT

create_cluster() {
    kvctl cluster start --nodes 6 --partitions 2 --timeout 60s -q
    kvctl cluster stop -q
    rm -r "$KV_CLUSTER"/node-*
    sed -i '/^groups:/,$d' "$KV_CLUSTER/cluster.yaml"
    {
        echo "groups:"
        printf '  - id: %d\n    members: [%s]\n' 0 "1, 2, 3" 1 "1, 2, 3" 2 "4, 5, 6"
    } >>"$KV_CLUSTER/cluster.yaml"
    kvctl cluster start --timeout 60s -q
    kvbench run -w put -n 100000 -c 256 --load-only
}

# delay NEAR_MS FAR_MS: one way, among the nodes of one side, and between the sides.
delay() {
    printf '%s delay_us=%d000\n' 1 "$1" 2 "$1" 3 "$1" 4 "$2" 5 "$2" 6 "$2" >"$work/faults-1"
    printf '%s delay_us=%d000\n' 1 "$2" 2 "$2" 3 "$2" 4 "$1" 5 "$1" 6 "$1" >"$work/faults-2"
    sleep 1 # until the nodes have read their files
}

restart() {
    export KVD_OPTIONS="--isolation $1"
    delay 0 0
    KV_LINK_FAULTS="$work/faults-1" kvctl cluster restart 1 2 3 --timeout 60s -q
    KV_LINK_FAULTS="$work/faults-2" kvctl cluster restart 4 5 6 --timeout 60s -q
}

# run PERCENT OPTION...: updates of two keys, of which this share spans both partitions.
run() {
    kvbench run -w put -n 100000 --no-load -k 2 --multi "$1" --warmup 1 --seconds "${RUN_SECONDS:-4}" \
        --timeout 20s -o json "${@:2}" | jq '.run | {rate: .throughput} + (.all | .ok // .)'
}

# figure NAME FILTER: of the results on stdin.
figure() { jq -cs --arg name "$1" --arg mode "$mode" "{\$name, \$mode, value: ($2)}"; }

create_cluster >/dev/null
for _ in $(seq "${ROUNDS:-3}"); do
    for mode in auto off; do
        restart $mode >/dev/null
        run 100 -c 1 | figure "no delay, one client, all spanning: p50 ms" '.[0].p50_us / 1000'
        run 100 -c 64 | figure "no delay, 64 clients, all spanning: commands/s" '.[0].rate'
        delay 0 100
        { run 0 -r 400 && run 1 -r 400; } |
            figure "100 ms away, 1 % spanning: rise of p90 ms" '(.[1].p90_us - .[0].p90_us) / 1000'
        delay 15 90
        for share in 0 1 10; do run $share -c 96; done >"$work/shares"
        figure "90 ms away: throughput with 1 % to none" '.[1].rate / .[0].rate' <"$work/shares"
        figure "90 ms away: throughput with 10 % to none" '.[2].rate / .[0].rate' <"$work/shares"
    done
done >"$work/figures"

jq -rs '
    def spread: map(.value * 100 | round / 100) | sort | "\(.[length / 2 | floor]) (\(.[0])..\(.[-1]))";
    "| case | auto | off |", "|---|---|---|",
    (group_by(.name)[] | "| \(.[0].name) | \(group_by(.mode) | map(spread) | join(" | ")) |")' "$work/figures"
