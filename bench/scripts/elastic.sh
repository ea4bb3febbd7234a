#!/usr/bin/env bash
# What changing a cluster costs those who use it: throughput meanwhile, against the seconds before and after in the same run.
# usage: elastic.sh [BIN]      CASES="changes replacement shops chirper" KEYS=200000 (of 100 bytes; half of them move) CLIENTS=64 PLAN_SECONDS=40
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")" calm=8 clients="${CLIENTS:-64}"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kill $(jobs -p) 2>/dev/null || true; kvctl cluster destroy -q 2>/dev/null || true; rm -rf "$work"' EXIT
load=(kvbench run -w a -n "${KEYS:-200000}" --value-bytes 100)
lib='def mean: map(.operations) | add / length; def two: . * 100 | round / 100;'

# meanwhile WHAT COMMAND...
meanwhile() {
    "${load[@]}" --no-load -c "$clients" --warmup 0 --seconds 900 -o json >"$work/run" 2>/dev/null &
    sleep $calm
    SECONDS=0
    "${@:2}" --timeout 800s >"$work/said" 2>&1
    local took=$((SECONDS + 1))
    sleep $((calm + 1))
    if kill -INT $!; then wait $! || true; fi
    jq -r "$lib .run.timeline | (.[1:$calm] | mean) as \$before | \"$1: $took s, \(\$before | round) a second before,\" +
        \" \((.[$calm:$calm + $took] | mean) / \$before | two) of that meanwhile, \((.[$calm + $took:-1] | mean) / \$before | two) after,\" +
        \" \(map(.failed) | add) failed\"" "$work/run"
    grep -i median "$work/said" || true
}
replace() { kvctl cluster add-node "$@" && kvctl node remove 1 "$@"; }
shrink() { kvctl partition retire 4 "$@" && kvctl partition retire 3 "$@"; }

begin() {
    kvctl cluster start --nodes 3 --partitions 2 >/dev/null
    "${load[@]}" -c 256 --load-only >/dev/null
}

changes() {
    begin
    meanwhile "2 partitions become 4" kvctl partition add 2 --yes
    meanwhile "and 2 again" shrink
}

replacement() {
    begin
    meanwhile "a node is replaced" replace
}

# planned OPERATION APPLICATION...
planned() {
    kvctl cluster start --nodes 3 --partitions 8 >/dev/null
    kvbench "${@:2}" -c "$clients" -s $calm -o json >"$work/run"
    kvctl rebalance on >/dev/null
    for seconds in "${PLAN_SECONDS:-40}" $calm; do kvbench "${@:2}" -c "$clients" -s "$seconds" -o json >>"$work/run"; done
    jq -rs "$lib .[0].throughput as \$before | map(.by_operation.$1.several_percent | round) as \$several |
        \"$2: \(\$several[0]) % over several partitions, then \(\$several[2]) %; \(\$before | round) a second before,\" +
        \" \([.[1].timeline[:-1] | _nwise(5) | mean] | min / \$before | two) of that in the worst 5 s, \(.[2].throughput / \$before | two) after,\" +
        \" \([.[].timeline[].failed] | add) failed\"" "$work/run"
    kvctl rebalance status
}
shops() { planned sale shops; }
chirper() { planned post chirper --scatter; }

for case in ${CASES:-changes replacement shops chirper}; do
    "$case"
    kvctl cluster destroy -q
done
