#!/usr/bin/env bash
# backup.sh [BIN]: bytes of a full backup of 100,000 keys, and of incremental ones behind so many puts to random keys.
set -euo pipefail
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-backup-XXXXXX")"
bin="$(realpath "${1:-build/bin}")"
export PATH="$bin:$PATH" KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS
trap 'kvctl cluster destroy -q; rm -rf "$work"' EXIT
kvctl cluster start --nodes 1 >/dev/null
kvbench run -w put -n 100000 --clients 64 --load-only >/dev/null

bytes() { stat -c %s "$(kvctl backup -q -o json --keep 24 "$work/backups" | jq -r .file)"; }
echo "full: $(bytes)"
for puts in 100 1000 10000; do
    kvbench run -w put -n 100000 --clients 16 --no-load --operations $puts --seed $puts >/dev/null
    echo "$puts puts: $(bytes)"
done
