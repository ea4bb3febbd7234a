#!/usr/bin/env bash
# Prints the figures of docs/bench/placement.md. usage: balance.sh BUILD_DIRECTORY [PARTITIONS...]
set -euo pipefail
build="$1"
shift
[ $# -gt 0 ] || set -- 4 8

KV_SEEDS=500 KV_FIGURES=1 "$build/tests/unit/test_unit_balance_plan" 2>&1 | grep -E 'partitions: acts|ERROR'
KV_SEEDS=96 KV_FIGURES=1 "$build/tests/unit/test_unit_balance_days" 2>&1 | grep -E '^\||ERROR'

# simulate PARTITIONS SEED EVEN
simulate() {
    "$build/bin/kvsim-scale" apart=1 tenants=300 warm=100 ms=200 "partitions=$1" "connections=$1" \
        "clients=$((512 * $1))" "seed=$2" "even=$3" | tail -1
}

for partitions in "$@"; do
    for seed in 1 2 3; do
        echo "$partitions partitions, seed $seed, before: $(simulate "$partitions" "$seed" 0)"
        echo "$partitions partitions, seed $seed, after:  $(simulate "$partitions" "$seed" 1)"
    done
done
