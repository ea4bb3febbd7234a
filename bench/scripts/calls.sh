#!/usr/bin/env bash
# The throughput of procedure calls in each mode, on three nodes: calls that sleep on 16 imitated
# cores, and calls that compute on the real ones.
# usage: calls.sh [BIN [OTHER_BIN]]      ROUNDS=5 MS=1500 KINDS="sleep compute"
set -euo pipefail
bin="$(realpath "${1:-build/bin}")" work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")"
builds=("$bin" ${2:+"$(realpath "$2")"})
export KVD_PROCEDURES="$bin/procedures"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS

# on INDEX ARGUMENT...: kvctl of that build, on its cluster.
on() { KV_CLUSTER="$work/cluster-$1" "${builds[$1]}/kvctl" "${@:2}"; }
destroy() { for i in "${!builds[@]}"; do on "$i" cluster destroy -q 2>/dev/null || true; done; }
trap 'destroy; rm -rf "$work"' EXIT

for kind in ${KINDS:-sleep compute}; do
    endpoints=() preload=""
    [ "$kind" = compute ] || preload="$bin/libmany_cores.so"
    for i in "${!builds[@]}"; do
        LD_PRELOAD="$preload" on "$i" cluster start --nodes 3 --partitions 1 >/dev/null
        on "$i" procedures use work >/dev/null
        endpoints+=("$(on "$i" node list -o json | jq -r '.nodes[0].endpoint')")
    done
    for mode in order declared turns verify; do on 0 procedures mode "{$mode}" $mode >/dev/null; done
    printf '\nCalls that %s:\n\n' "$kind"
    "$bin/kvcalls" "$kind" "${ROUNDS:-5}" "${MS:-1500}" "${endpoints[@]}"
    destroy
done
