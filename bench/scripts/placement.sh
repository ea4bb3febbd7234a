#!/usr/bin/env bash
# The figures of docs/bench/placement.md, each as its median and range.
# usage: placement.sh BIN [ROUNDS [KEYS]]     KEYS are placed for the oracle's memory
set -euo pipefail
bin="$(realpath "${1:-build/bin}")" rounds="${2:-5}" keys="${3:-1000000}"
export PATH="$bin:$PATH"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-placement-XXXXXX")"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
export KV_CLUSTER="$work/cluster"
finish() {
    kvctl cluster destroy -q >/dev/null 2>&1 || true
    rm -rf "$work"
}
trap finish EXIT

# figure NAME: of the numbers on standard input
figure() { jq -sr --arg name "$1" 'sort | "\($name): \(.[length / 2 | floor]) (\(.[0])..\(.[-1]))"'; }

transfers() {
    kvbench bank --accounts 1000 --clients 16 --audits 0 --moves 0 --seconds 2 --prefix "$1" -o json |
        jq '.transfers.ok * 1000000 / .runtime_us | floor'
}

rates() {
    kvctl cluster start --nodes 3 --partitions 4 -q >/dev/null
    kvctl move --tag '{acme}' --to 3 --yes >/dev/null
    for round in $(seq "$rounds"); do
        kvbench placement -n 5000 >>"$work/phases"
        echo "[$(transfers "acme$round:"), $(transfers "{acme}$round:")]" >>"$work/transfers"
    done
    for phase in CREATE MOVE DELETE LOCATE GET-COLD GET-WARM; do
        sed -n "s/^\[$phase\], Throughput.*, //p" "$work/phases" | figure "$phase"
    done
    jq '.[0]' "$work/transfers" | figure "transfers, spread"
    jq '.[1]' "$work/transfers" | figure "transfers, placed"
    jq '.[1] / .[0]' "$work/transfers" | figure "their ratio"
    kvctl cluster destroy -q
}

# Node 1 has the oracle and nothing else. Half of the keys are at home in partition 2 already.
memory() {
    kvctl cluster start --nodes 3 --partitions 2 --replicas 1 -q >/dev/null
    pid="$(kvctl cluster status -o json | jq '.processes[0].pid')"
    for quarter in 0 1 2 3 4; do
        if [ "$quarter" != 0 ]; then
            kvbench load -n $((keys / 2)) -p "keyprefix=$quarter:" -p fieldcount=1 -p fieldlength=16 \
                -threads 1024 >/dev/null
            time kvctl move --prefix "$quarter:" --to 2 --timeout 60s
        fi
        grep -E '^Rss(Anon|File)' "/proc/$pid/status"
    done
}

TIMEFORMAT='%R s'
[ "$rounds" = 0 ] || rates
[ "$keys" = 0 ] || memory
