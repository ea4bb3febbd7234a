#!/usr/bin/env bash
# Three partitions on three nodes cost little while one node leads them, and use all nodes once that
# one is saturated. [leaders.md] usage: leaders.sh KVSIM_SCALE
set -euo pipefail
shopt -s inherit_errexit
program="$1"
. "$(dirname "$0")/lib.sh"

# to_one WHAT BOUND OPTION...: the rate of a new cluster with three partitions, to that with one.
to_one() {
    expect "$1, three partitions to one" \
        "$(measure rate spread=0 partitions=3 "${@:3}") / $(measure rate spread=0 "${@:3}")" "$2"
}

fitted=(ps=300 send=25 receive=12 write=40 latency=38)
# Slow CPUs make seconds of saturation cheap to simulate.
slow=(ps=20000 send=200 receive=100 write=400 records=2000)

to_one "pipelined puts" ">= 0.95" "${fitted[@]}" ms=500
to_one "a lone client's transfers" ">= 0.95" "${fitted[@]}" clients=1 keys=2 bank=1 ms=1000
to_one "gets that saturate a node, after 6 s" ">= 1.8" "${slow[@]}" get=1 connections=64 warm=6000 ms=1000

for rate in 1000 1500 2000 3000; do
    expect "moves of leaders under a steady $rate gets a second" \
        "$(measure elections spread=0 partitions=3 "${slow[@]}" get=1 connections=64 rate=$rate warm=10000 ms=20000)" "== 0"
done
exit "$missed"
