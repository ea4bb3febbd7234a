#!/usr/bin/env bash
# What lying costs: puts on services of the kinds process and machine beside one of kind crash, all on this machine, in interleaved rounds.
# Then, of kind process: how long commands wait while all members are renewed, and when the leader is killed. Prints medians and ranges.
#
# usage: bench/scripts/services.sh [BIN [ROUNDS [SECONDS]]]
set -euo pipefail
if [ -z "${KV_OWN_NETWORK:-}" ]; then KV_OWN_NETWORK=1 exec unshare -rn bash "$0" "$@"; fi # so that its ports are free
PATH="$(realpath "${1:-build/bin}"):$PATH:/usr/sbin"
rounds="${2:-5}" seconds="${3:-3}" kinds=(crash process machine) port=7400
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-services-XXXXXX")"
cd "$work"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
# shellcheck disable=SC2154 # the loop sets it
trap 'for file in *.yaml; do kvctl service destroy "$file" --yes -q; done; rm -rf "$work"' EXIT
ip link set lo up

for kind in "${kinds[@]}"; do
    printf '%s\n' "service: $kind" "kind: $kind" "faults: 1" "places:" >"$kind.yaml"
    for place in a b c d; do echo "  - {name: $place, address: '127.0.0.1:$((port += 2))'}" >>"$kind.yaml"; done
    kvctl service deploy "$kind.yaml" --anyway -q
    kvbench run -w put --load-only --endpoints "$kind.kvs" >/dev/null
done

# puts KIND CLIENTS THREADS SECONDS
puts() { exec kvbench run -w put --no-load --endpoints "$1.kvs" --clients "$2" --threads "$3" --seconds "$4" -o json; }
figure='def figure(f): map(f * 100 | round / 100) | sort | "\(.[length / 2 | floor]) (\(min)..\(max))";'

# row TITLE CLIENTS THREADS FIELD
row() {
    for _ in $(seq "$rounds"); do
        for kind in "${kinds[@]}"; do (puts "$kind" "$2" "$3" "$seconds"); done | jq -s "map(.run | $4 | floor)"
    done | jq -s -r --arg title "$1" "$figure"'"| \($title) | \(figure(.[0])) | \(figure(.[1] / .[0])) | \(figure(.[2] / .[0])) |"'
}

echo "| | crash | process, to crash | machine, to crash |"
echo "|---|---|---|---|"
row "one client, median in us" 1 1 .all.p50_us
row "256 in flight from one client, 1/s" 256 1 .throughput
row "256 in flight from 64 clients, 1/s" 256 64 .throughput

renew_all() { kvctl service renew process.yaml -q; }
kill_leader() {
    local place
    place="$(kvctl service status process.yaml -o json | jq -r '.members | .[(map(.term) | max) % length].place')"
    kill -KILL "$(cat process.service/places/process/"$place"/member-*/kvd.pid)"
    sleep 5
    kvctl service deploy process.yaml -q
}
for event in renew_all kill_leader; do
    for _ in $(seq "$rounds"); do
        puts process 16 1 600 2>/dev/null &
        sleep 1
        $event
        kill -TERM $!
        wait $! || true
    done | jq -s -r --arg event $event "$figure"'map(.run) |
        "\($event): \(map(.failed) | add) of \(map(.operations) | add) puts failed; the slowest took \(figure(.all.max_us / 1e6)) s"'
done
