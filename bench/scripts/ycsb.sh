#!/usr/bin/env bash
# YCSB A to F on 64 connections, through libkv, HTTP and the Redis listener of a default cluster, and
# on etcd and Valkey: prints a table, and plots it with gnuplot. valkey-server must be in PATH.
# usage: ycsb.sh BIN PICTURE.svg [ROUNDS [SECONDS]]
set -euo pipefail
picture="$2"
command -v gnuplot >/dev/null || { echo "ycsb.sh: gnuplot is missing; install the package gnuplot-nox" >&2; exit 2; }
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
systems="kv kv_http kv_redis etcd valkey"

KEEP="$work" SYSTEMS="$systems" CASES="$(echo {a..f}-64-64)" PARTITIONS=default BYTES=1000 WARM=1 \
    "$(dirname "$0")/compare.sh" "$1" "${3:-3}" "${4:-2}" | sed -n '1,/^$/p'
jq -s -e 'all(.run.failed == 0)' "$work"/compare-*.json >/dev/null ||
    { echo "ycsb.sh: some operations failed, so there is no table; see the messages above" >&2; exit 1; }

# points FIGURE: a line for each workload, with each system's median, least and most.
points() {
    jq -s -r --arg systems "$systems" '
        group_by(.compare.case)[] | [(.[0].compare.case[:1] | ascii_upcase), (($systems / " ")[] as $system
            | map(select(.compare.system == $system) | '"$1"' | round) | sort
            | (.[length / 2 | floor], min, max) | . // "NaN")] | join(" ")
    ' "$work"/compare-*.json
}

rows() {
    awk -v measure="$1" '{
        printf "| %s | %s |", measure, $1
        for (i = 2; i < NF; i += 3) printf " %s |", $i == "NaN" ? "-" : $i " (" $(i + 1) ".." $(i + 2) ")"
        print ""
    }'
}

echo "| measure | workload | libkv | HTTP | Redis listener | etcd | Valkey |"
echo "|---|---|---|---|---|---|---|"
points .run.throughput | tee "$work/rate" | rows operations/s
points '.compare.cpu_us / .run.operations' | tee "$work/cpu" | rows "CPU, us"

(cd "$work" && gnuplot) >"$picture" <<'END'
set terminal svg size 820,620 font "sans-serif,13" background "white"
set multiplot layout 2,1 title "YCSB on 64 connections; kv and etcd have three replicas, Valkey has one"
set style data histogram
set style histogram errorbars gap 1
set style fill solid 0.7 border -1
set key outside
set lmargin 11
set grid ytics
set xrange [-0.6:5.6]
set yrange [0:*]
names = "libkv HTTP 'Redis listener' etcd Valkey"
set ylabel "operations/s"
plot for [i = 1:5] "rate" using 3 * i - 1:3 * i:3 * i + 1:xtic(1) title word(names, i)
set ylabel "servers' CPU per operation, us"
plot for [i = 1:5] "cpu" using 3 * i - 1:3 * i:3 * i + 1:xtic(1) title word(names, i)
unset multiplot
END
echo "wrote $picture" >&2
