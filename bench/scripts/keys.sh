#!/usr/bin/env bash
# One node with many keys of 100-byte values: how fast they are loaded, read and changed; the node's private memory at its peak and at
# rest; its checkpoint's size before and after a compaction; the bytes that it writes for a random put; and how long it takes from a kill
# until it serves, by its log, and until kvctl has an answer, which tries again at growing intervals.
#
# usage: bench/scripts/keys.sh [BIN [RECORDS...]]
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
sizes="${*:2}"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-keys-XXXXXX")"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
export KV_CLUSTER="$work/cluster"
trap 'kvctl cluster destroy -q 2>/dev/null || true; rm -rf "$work"' EXIT
rate() { kvbench run -n "$records" -c 256 --timeout 60s -o json "$@" | jq '(.run // .load).throughput | floor'; }
disk_bytes() { echo $(($(du -sk "$KV_CLUSTER/node-1/data/state" | cut -f 1) * 1024)); }
private_kib() { awk '/^RssAnon/ { print $2 }' "/proc/$pid/status"; }
written_bytes() { awk '/^wchar/ { print $2 }' "/proc/$pid/io"; }

echo "| keys | load/s | gets/s | puts/s | bytes written per put | peak private MiB | private bytes per key at rest | bytes per key on disk" \
    "| after compaction | compaction ms | serves after ms | first answer after ms |"
echo "|---|---|---|---|---|---|---|---|---|---|---|---|"
for records in ${sizes:-1000000 10000000}; do
    kvctl cluster start --nodes 1 --partitions 1 -q >/dev/null
    pid="$(cat "$KV_CLUSTER/node-1/pid")"
    while private_kib 2>/dev/null; do sleep 0.1; done >"$work/private" &
    load="$(rate -w put --load-only)"
    kvctl checkpoint --timeout 10m >/dev/null
    gets="$(rate -w get --no-load -s 5)" written="$(written_bytes)"
    puts="$(rate -w put --no-load --warmup 0 -s 20)"
    kvctl checkpoint --timeout 10m >/dev/null
    written=$((($(written_bytes) - written) / (puts * 20))) disk="$(disk_bytes)" began="$(date +%s%3N)"
    kvctl compact -q
    compaction=$(($(date +%s%3N) - began)) packed="$(disk_bytes)"
    sleep 20 # until it is at rest
    rest_kib="$(private_kib)" peak_kib="$(sort -n "$work/private" | tail -n 1)"
    kvctl cluster kill 1 -q
    began="$(date +%s%3N)"
    kvctl cluster restart 1 -q >/dev/null
    kvctl scan --limit 1 -q >/dev/null
    answered=$(($(date +%s%3N) - began))
    serves="$(sed -n 's/.* recovered in \([0-9]*\) ms/\1/p' "$KV_CLUSTER/node-1/log" | tail -n 1)"
    echo "| $records | $load | $gets | $puts | $written | $((peak_kib / 1024)) | $((rest_kib * 1024 / records)) | $((disk / records))" \
        "| $((packed / records)) | $compaction | $serves | $answered |"
    kvctl cluster destroy -q
done
