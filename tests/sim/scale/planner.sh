#!/usr/bin/env bash
# A saturated cluster keeps its throughput while the planner begins to gather the keys of 100 tenants, and no command
# fails. The machines are slow, so that half a minute takes few commands. Tests PB5 of planner.md.
set -euo pipefail
program="$1"
# shellcheck source=tests/sim/scale/lib.sh
. "$(dirname "$0")/lib.sh"

rates="$("$program" partitions=8 apart=1 families=100 keys=3 records=100000 clients=128 connections=8 \
    ps=10000 send=100 receive=50 write=200 warm=16000 ms=2000 reports=10 |
    awk '{ for (i = 1; i < NF; i += 2) of[$i] = $(i + 1); print of["failed"] == 0 ? of["rate"] : 0 }' | xargs)"
echo "commands a second, in steps of 2 s from the 17th on: $rates"
read -ra rate <<<"$rates"
expect "steps" "${#rate[@]}" '== 10'
before=$(((rate[0] + rate[1]) / 2))
expect "the slowest step, or 0 if a command has failed, to the time before" "$(printf '%s\n' "${rate[@]}" | sort -n | head -n 1) / $before" '>= 0.9'
expect "the last step, when the first buckets have moved" "${rate[-1]} / $before" '>= 1.1'
exit "$missed"
