#!/usr/bin/env bash
# Goodput against offered load, for this store and etcd: prints a table, and plots it with gnuplot.
# Goodput counts the puts that succeed within a second of when they were due.
# usage: overload.sh BIN PICTURE.svg [ROUNDS [SECONDS]]
set -euo pipefail
picture="$2"
command -v gnuplot >/dev/null || { echo "overload.sh: gnuplot is missing; install the package gnuplot-nox" >&2; exit 2; }
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

KEEP="$work" SYSTEMS="kv etcd" CASES=overload WARM=3 RECORDS=1000 \
    "$(dirname "$0")/compare.sh" "$1" "${3:-3}" "${4:-8}" | sed -n 1p

# points SYSTEM: offered load, then the median, least and most goodput, all relative to the capacity
# in the same round; and the median capacity.
points() {
    jq -s -r --arg system "$1" '
        def middle: sort | .[length / 2 | floor];
        def good: (.run.all.count // 0) * ([.run.curve[]? | select(.[1] <= 1e6) | .[0]] | max // 0) / 100
            / .settings.seconds;
        map(select(.compare.system == $system))
        | (map(select(.compare.case == "capacity")) | INDEX(.compare.round) | map_values(.run.throughput)) as $capacity
        | map(select(.compare.case != "capacity")) | group_by(.compare.case | tonumber)[]
        | map(good / $capacity[.compare.round | tostring]) as $good
        | [.[0].compare.case, ($good | middle, min, max), ([$capacity[]] | middle)] | join(" ")
    ' "$work"/compare-*.json
}

echo "| system | capacity, puts/s | offered, relative | goodput, relative |"
echo "|---|---|---|---|"
for system in kv etcd; do
    points "$system" | tee "$work/$system" |
        awk -v name="$system" '{ printf "| %s | %d | %s | %.2f (%.2f..%.2f) |\n", name, $5, $1, $2, $3, $4 }'
done

(cd "$work" && gnuplot) >"$picture" <<END
set terminal svg size 640,360 font "sans-serif,13" background "white"
set title "puts of 10 kB on three nodes, answered within 1 s"
set xlabel "offered load, relative to each system's capacity"
set ylabel "goodput, relative to that capacity"
set xrange [0:*]
set yrange [0:*]
set grid
plot for [name in "kv etcd"] name using 1:2:3:4 with yerrorlines linewidth 2 title name
END
echo "wrote $picture" >&2
