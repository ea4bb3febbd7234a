#!/usr/bin/env bash
# What calls cost: batches alone, then on three nodes.
# usage: calls.sh [BIN]      ROUNDS=7 MS=300 (0: the cluster alone)
set -euo pipefail
bin="$(realpath "${1:-build/bin}")" work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")"
export PATH="$bin:$PATH" KV_CLUSTER="$work/cluster" KVD_PROCEDURES="$bin/procedures"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q 2>/dev/null || true; rm -rf "$work"' EXIT

[ "${MS:-300}" = 0 ] || kvcalls "${ROUNDS:-7}" "${MS:-300}"
{
    kvctl cluster start --nodes 3 --partitions 1
    kvctl procedures use work
    for mode in order turns verify; do kvctl procedures mode "{$mode}" $mode; done
} >/dev/null
echo
kvcalls "${ROUNDS:-7}" "$(kvctl node list -o json | jq -r '.nodes[0].endpoint')"
