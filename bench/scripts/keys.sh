#!/usr/bin/env bash
# One node with many keys of 100-byte values: how fast they are loaded, read and changed, the node's private memory at rest, and how long
# it takes from a kill until it serves, by its log, and until kvctl has an answer, which tries again at growing intervals.
#
# usage: bench/scripts/keys.sh [BIN [RECORDS...]]
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
sizes="${*:2}"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-keys-XXXXXX")"
export KV_CLUSTER="$work/cluster"
trap 'kvctl cluster destroy -q 2>/dev/null || true; rm -rf "$work"' EXIT
rate() { kvbench run -n "$records" -c 256 --timeout 60s -o json "$@" | jq '(.run // .load).throughput | floor'; }

echo "| keys | load/s | gets/s | puts/s | private bytes per key | bytes per key on disk | serves after ms | first answer after ms |"
echo "|---|---|---|---|---|---|---|---|"
for records in ${sizes:-1000000 10000000}; do
    kvctl cluster start --nodes 1 --partitions 1 -q >/dev/null
    load="$(rate -w put --load-only)"
    kvctl checkpoint --timeout 10m >/dev/null
    gets="$(rate -w get --no-load -s 5)" puts="$(rate -w put --no-load -s 5)"
    kvctl checkpoint --timeout 10m >/dev/null
    sleep 20 # until it is at rest
    private_kib="$(awk '/^RssAnon/ { print $2 }' "/proc/$(cat "$KV_CLUSTER/node-1/pid")/status")"
    disk_kib="$(du -sk "$KV_CLUSTER/node-1/data/state" | cut -f 1)"
    kvctl cluster kill 1 -q
    began="$(date +%s%3N)"
    kvctl cluster restart 1 -q >/dev/null
    kvctl scan --limit 1 -q >/dev/null
    answered=$(($(date +%s%3N) - began))
    serves="$(sed -n 's/.* recovered in \([0-9]*\) ms/\1/p' "$KV_CLUSTER/node-1/log" | tail -n 1)"
    echo "| $records | $load | $gets | $puts | $((private_kib * 1024 / records)) | $((disk_kib * 1024 / records)) | $serves | $answered |"
    kvctl cluster destroy -q
done
