#!/usr/bin/env bash
# A replica runs from its log alone, and gets its checkpoints back. If a change moves this scenario
# off that situation, the test fails; choose a seed whose trace has it.
set -euo pipefail
trace="$("$KV_BIN/kvsim-node" --seed 53 --trace 2>&1)" || { tail <<<"$trace"; exit 1; }
found="$(grep -oE 'from its log alone|puts the checkpoints back|NO VERDICT' <<<"$trace" | xargs)" || true
echo "the trace has: $found"
[[ "$found" = *alone*back* && "$found" != *VERDICT* ]]
