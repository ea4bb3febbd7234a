#!/usr/bin/env bash
# sweep.sh BIN PERCENT [FIRST_SEED]: runs both simulators with most of their profiles. A whole sweep
# takes five to eight minutes of CPU time, and PERCENT scales it. The seeds are fresh by default.
# docs/internals/simulator.md says how many omissions in the code a sweep finds.
set -euo pipefail
bin="$1" percent="$2" first="${3:-$(date +%s)}"
status=0
while read -r seeds program options; do
    # shellcheck disable=SC2086 # The options are several words.
    "$bin/$program" $options --seeds $(((seeds * percent + 99) / 100)) --first "$first" || status=1
done <<'END'
400 kvsim-node --mixes
80 kvsim-node
60 kvsim-node --transactions
120 kvsim-node --transactions --with-calls
40 kvsim-node --splits --with-calls
30 kvsim-node --backups --with-calls
30 kvsim-node --ordered --with-history
30 kvsim-node --gateways
12 kvsim-node --with-history
10 kvsim-node --provoked
20 kvsim-node --clocks
10 kvsim-node --bft
8 kvsim-node --slices --with-splits
200 kvsim
80 kvsim --calls
80 kvsim --locks
80 kvsim --lives
80 kvsim --cross
80 kvsim --gather
80 kvsim --isolation
40 kvsim --elastic
40 kvsim --split
10 kvsim --locks --damage
10 kvsim --calls --damage
END
exit "$status"
