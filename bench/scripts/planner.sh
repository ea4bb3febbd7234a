#!/usr/bin/env bash
# What the planner achieves on kvbench chirper, beside scattered keys and the ideal placement.
# It plans for a minute, and then measures the three placements in interleaved rounds.
# usage: planner.sh [BIN [CHIRPER OPTION...]]
# environment: PARTITIONS=8 PLAN_SECONDS=60 ROUNDS=3 ROUND_SECONDS=3
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-bench-XXXXXX")"
export KV_CLUSTER="$work/cluster"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
trap 'kvctl cluster destroy -q 2>/dev/null || true; rm -rf "$work"' EXIT
chirper=(kvbench chirper --clients 64 -o json "${@:2}")
seconds="${ROUND_SECONDS:-3}"

kvctl cluster start --nodes 3 --partitions "${PARTITIONS:-8}" >/dev/null
kvctl rebalance on >/dev/null
"${chirper[@]}" --scatter --prefix planned: --seconds "${PLAN_SECONDS:-60}" >"$work/planning"
kvctl rebalance status
jq -r '"while planning: \(.throughput | round) operations/s, \(.failed) failed"' "$work/planning"

# The planner samples only in the rounds of its own keys, which are too short for another plan.
for _ in $(seq "${ROUNDS:-3}"); do
    kvctl rebalance off >/dev/null
    "${chirper[@]}" --scatter --prefix scattered: --seconds "$seconds"
    "${chirper[@]}" --prefix ideal: --seconds "$seconds"
    kvctl rebalance on >/dev/null
    "${chirper[@]}" --scatter --prefix planned: --seconds "$seconds"
done | jq -rs '
    def figure(f): map(f * 100 | round / 100) | sort | "\(.[length / 2 | floor]) (\(min)..\(max))";
    def per_post: [.timeline[:-1][].partitions.post // empty] | add / length;
    [range(0; length; 3) as $i | {scattered: .[$i], ideal: .[$i + 1], planned: .[$i + 2]}] |
    (("scattered", "planned", "ideal") as $name |
        "partitions per post, \($name): \(figure(.[$name] | per_post))"),
    (("scattered", "ideal") as $name |
        "throughput, planned to \($name): \(figure(.planned.throughput / .[$name].throughput))")'
