#!/usr/bin/env bash
# The planner's benchmark runs to its end, and a node on an imitated machine gets only its share of
# a real core.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

scripts="$(dirname "$0")/../../bench/scripts"
command -v gnuplot >/dev/null || { echo "skipped: gnuplot is not installed"; exit 77; }

small=(--partitions 2 1 --localities 100 --plan-seconds 5 --rounds 1 --users 200)
for part in --over-time ""; do
    expect 0 "$scripts/chirper.py" "$KV_BIN" "${small[@]}" ${part:+"$part"} --picture "$work/picture$part.svg"
    has "the picture's title" "IMITATED MACHINES" "$(cat "$work/picture$part.svg")"
done
same "rows with a rate and without failures" 8 "$(grep -cE '^\| 100 \| [12] \| [a-z]+ \| [1-9].* \| 0 \|$' <<<"$out")"

expect 0 env PYTHONPATH="$scripts" python3 -B -c '
import pathlib, sys, time
from slow_cores import Cluster
with Cluster(pathlib.Path(sys.argv[1]), 1) as cluster:
    began = time.monotonic()
    cluster.slow_down(cpu_factor=20, clock_factor=2)
    assert cluster.start("kvbench", "counter", "--seconds", "2").wait() == 0
    imitated = (time.monotonic() - began) / 2
    busy = max(cluster.busy_seconds()[1])
    assert imitated > 1.9 and 0 < busy < 1.1 * imitated, (imitated, busy)' "$KV_BIN"
done_
