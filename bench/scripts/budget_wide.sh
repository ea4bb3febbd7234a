#!/usr/bin/env bash
# budget_wide.sh [BIN]: instructions that ordering and execution take for one MPUT on several
# partitions, at all replicas together, counted by callgrind in the simulator. Fails if a figure is
# more than 3 % above or below the one here.
set -euo pipefail
bin="$(realpath "${1:-$(dirname "$0")/../../build/bin}")"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-budget-XXXXXX")"
trap 'rm -rf "$work"' EXIT

status=0
while read -r partitions budget; do
    valgrind -q --tool=callgrind --callgrind-out-file="$work/counts" --toggle-collect=order_step \
        --toggle-collect=engine_step --toggle-collect=engine_fits \
        "$bin/kvsim" --profile wide --seed "$partitions" >"$work/run"
    deliveries="$(sed -nE 's/.* shared ([0-9]+),.*/\1/p' "$work/run")"
    total="$(sed -n 's/^totals: //p' "$work/counts")"
    found=$((total * 3 * partitions / deliveries))
    echo "$partitions partitions: $found instructions, the budget is $budget"
    ((found * 100 <= budget * 103 && found * 100 >= budget * 97)) || status=1
done <<'END'
2 138800
8 907800
END
exit $status
