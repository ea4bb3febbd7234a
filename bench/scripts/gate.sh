#!/usr/bin/env bash
# redis-benchmark through kvgate, beside the same load through libkv on the same cluster, and beside a Redis that syncs every write; 50
# connections, without and with pipelines, in interleaved rounds. Prints medians and ranges, and ratios round by round.
#
# usage: bench/scripts/gate.sh [BIN [ROUNDS [SECONDS]]]
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
rounds="${2:-5}" seconds="${3:-2}" keys=10000
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-gate-XXXXXX")"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q; jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT
gate="$(kvctl cluster start | sed -n 's/^redis .*://p')"
until redis=$((RANDOM % 10000 + 10000)) && ! (: <>"/dev/tcp/127.0.0.1/$redis") 2>/dev/null; do :; done
redis-server --port "$redis" --bind 127.0.0.1 --dir "$work" --save '' --appendonly yes --appendfsync always >/dev/null &
kvbench run -w put -n "$keys" --load-only >/dev/null

# native TEST CLIENTS
native() {
    local load=(run -n "$keys" --no-load -w)
    case "$1" in
        set) load+=(put) ;;
        get) load+=(get) ;;
        mset) load+=(put -k 10) ;;
        incr) load=(counter --counters 1000 --multi 0) ;;
    esac
    kvbench "${load[@]}" --clients "$2" --seconds "$seconds" -o json | jq '(.run // .).throughput | floor'
}

# benchmark PORT TEST DEPTH REQUESTS
benchmark() {
    local range="$keys"
    [ "$2" != incr ] || range=1000 # as many counters as kvbench takes
    redis-benchmark -p "$1" -t "$2" -P "$3" -n "$4" -c 50 -r "$range" -d 100 --csv | tail -n 1 | cut -d '"' -f 4
}

echo "| test | -P | through kvgate, 1/s | to libkv | to Redis |"
echo "|---|---|---|---|---|"
for test in set get incr mset; do
    for depth in 1 16; do
        for _ in $(seq "$rounds"); do
            rate="$(native "$test" $((50 * depth)))"
            requests=$((rate * seconds))
            echo "[$(benchmark "$gate" "$test" "$depth" "$requests"), $rate, $(benchmark "$redis" "$test" "$depth" "$requests")]"
        done | jq -s -r --arg row "$test | $depth" '
            def figure(f): map(f * 100 | round / 100) | sort | "\(.[length / 2 | floor]) (\(min)..\(max))";
            "| \($row) | \(figure(.[0] | floor)) | \(figure(.[0] / .[1])) | \(figure(.[0] / .[2])) |"'
    done
done
