#!/usr/bin/env bash
# What several nodes on each machine do to the busiest thread and to the disk, in interleaved rounds.
# Loopback addresses stand for the machines, so all logs are on the disk of $TMPDIR.
# usage: cores.sh [BIN]      ROUNDS=5 RUN_SECONDS=2 MACHINES=3 NODES=4 (of a machine) CLIENTS=256 (of a partition)
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
work="$(mktemp -d)" machines="${MACHINES:-3}" shares=(1 "${NODES:-4}") seconds="${RUN_SECONDS:-2}"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT

# start NODES: a cluster with a partition for each node.
start() {
    local nodes=$(($1 * machines)) hosts
    mapfile -t hosts < <(seq -f "127.$((RANDOM % 250 + 1)).$1.%g" "$machines")
    kvctl cluster layout "$work/$1" "$1" "${hosts[@]}" -q
    export KV_CLUSTER="$work/$1/cluster.yaml"
    (cd "$work/$1" && kvctl keygen -q >/dev/null)
    for node in $(seq "$nodes"); do
        kvd --config "$KV_CLUSTER" --node "$node" --dir "$work/$1/data-$node" --monitor off >"$work/$1/log-$node" 2>&1 &
        echo $! >>"$work/$1/pids"
    done
    kvbench run -w put -n 24000 -c 256 --load-only --timeout 60s >/dev/null
    for partition in $(seq "$nodes"); do # each node leads one
        kvctl leader transfer "$partition" --to $((partition % $1 * machines + (partition - 1) / $1 + 1)) >/dev/null
    done
}

# Each thread of a cluster, with its CPU time in nanoseconds.
threads() {
    while read -r pid; do
        awk '{ print FILENAME, $1 }' "/proc/$pid"/task/*/schedstat
    done <"$work/$1/pids" | sort
}

measure() {
    local partitions=$(($1 * machines)) before result
    before="$(threads "$1")"
    result="$(KV_CLUSTER="$work/$1/cluster.yaml" kvbench run -w put -n 24000 --no-load --pinned \
        --clients $((${CLIENTS:-256} * partitions)) --threads "$machines" --connections "$partitions" \
        --warmup 0 --seconds "$seconds" -o json)"
    join <(echo "$before") <(threads "$1") | awk '{ print ($3 - $2) / 1000 }' | jq -cs --argjson result "$result" '
        $result.run as $run | [max / $run.all.count, add / $run.all.count, $run.throughput, $run.all.p50_us / 1000]'
}

for share in "${shares[@]}"; do start "$share"; done
echo "| | one node on each machine | ${shares[1]} nodes | ratio |"
echo "|---|---|---|---|"
for _ in $(seq "${ROUNDS:-5}"); do
    for share in "${shares[@]}"; do measure "$share"; done | jq -cs .
done | jq -rs '
    def spread: sort | map(if . < 100 then . * 100 | round / 100 else round end) | "\(.[length / 2 | floor]) (\(.[0])..\(.[-1]))";
    ["CPU time of the busiest thread per put, us", "CPU time of all nodes per put, us", "puts/s", "p50, ms"] as $names
    | range(4) as $i | "| \($names[$i]) | \(map(.[0][$i]) | spread) | \(map(.[1][$i]) | spread) | \(map(.[1][$i] / .[0][$i]) | spread) |"'
