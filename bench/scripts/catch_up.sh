#!/usr/bin/env bash
# What a node's return costs (docs/operations/recovery.md). Needs root, for its own network namespaces.
# Nodes 1 and 2 are near. In `link` and `writes`, node 3 is 140 ms and 15 MB/s away.
#
# usage: bench/scripts/catch_up.sh [BIN [ROUNDS [absence | link | writes | memory | clients]...]]
# shellcheck disable=SC2317 # the parts are called by name
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH:/usr/sbin:/sbin"
if [ $$ != 1 ]; then
    exec unshare -nmpf --kill-child --mount-proc bash "$0" "$@"
fi
rounds="${2:-3}" parts=("${@:3}")
[ "${#parts[@]}" -gt 0 ] || parts=(absence link writes memory clients)
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-catch-up-XXXXXX")"
export KV_CLUSTER="$work/cluster.yaml"
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS
declare -A pids

now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }
far() { nsenter --net="$work/far" "$@"; }
# soon COMMAND...: repeats it until it succeeds, for ten minutes at most.
soon() {
    local end=$((SECONDS + 600))
    until "$@" >"$work/said" 2>&1; do
        [ $SECONDS -lt $end ] || { cat "$work/said" >&2; exit 1; }
        sleep 0.05
    done
}
healthy() { soon kvctl status --timeout 2s; }
stop() { for node in "$@"; do { kill -9 "${pids[$node]}" && wait "${pids[$node]}"; } || true; unset "pids[$node]"; done 2>/dev/null; }
trap 'stop "${!pids[@]}"; umount "$work/far"; rm -rf "$work"' EXIT

start() {
    local enter=()
    [ "$1" != 3 ] || [ "$third" != 192.0.2.2 ] || enter=(nsenter --net="$work/far")
    "${enter[@]}" kvd --config "$KV_CLUSTER" --node "$1" --dir "$work/data/$1" --keep-leaders --monitor "127.0.0.1:748$1" \
        >"$work/$1.log" 2>&1 &
    pids[$1]=$!
}

# new_cluster near|far: where node 3 is. Node 1 leads.
new_cluster() {
    stop "${!pids[@]}"
    rm -rf "$work/data" && mkdir "$work/data"
    [ "$1" = far ] && third=192.0.2.2 || third=192.0.2.1
    printf '%s\n' "cluster: bench" "security: none" "partitions: 1" "nodes:" "  - {id: 1, endpoint: 'tcp://192.0.2.1:7401'}" \
        "  - {id: 2, endpoint: 'tcp://192.0.2.1:7402'}" "  - {id: 3, endpoint: 'tcp://$third:7403'}" >"$KV_CLUSTER"
    for node in 1 2 3; do start $node; done
    healthy
    for group in oracle 1; do soon kvctl leader transfer $group --to 1; done
}

# load MB: so many megabytes of distinct keys, the same ones each time.
load() { kvbench run --workload put --records $(($1 * 100)) --value-bytes 10000 --clients 16 --timeout 3s --load-only >/dev/null 2>&1; }
checkpoint() { for node in 1 2; do kvctl checkpoint $node --timeout 10m >/dev/null; done; }
metric() { curl -s --noproxy '*' "127.0.0.1:748$1/metrics" | awk -v name="$2" '$1 == name { printf "%.0f\n", $2 }'; }
snapshots() { grep -c 'group 1: receiving a snapshot' "$work/3.log" || true; }
ratio() { awk "BEGIN { printf \"%.2f\n\", ($1) / ($2) }"; }
report() { sort -n | awk -v what="$1" '{ v[NR] = $1 } END { printf "%s: %s (%s..%s)\n", what, v[int((NR + 1) / 2)], v[1], v[NR] }'; }

# Milliseconds until node 3 has applied what node 1 had committed: from its start, or with an empty
# disk from its readmission.
come_back() {
    local began commit
    commit="$(metric 1 'kv_group_commit_index{group="1"}')" began="$(now_ms)"
    if [ -d "$work/data/3" ]; then
        start 3
    else
        start 3 && soon grep 'group 1: learns' "$work/3.log"
        began="$(now_ms)"
    fi
    soon has_applied "$commit"
    took_ms=$(($(now_ms) - began))
}
has_applied() {
    local enter=()
    [ "$third" != 192.0.2.2 ] || enter=(far)
    "${enter[@]}" curl -s --noproxy '*' 127.0.0.1:7483/metrics |
        awk -v index_="$1" '$1 == "kv_group_applied_index{group=\"1\"}" { has = $2 >= index_ } END { exit !has }'
}

# plain_tcp MB: milliseconds to send them to the far side.
plain_tcp() {
    local began
    python3 -c 'import socket, sys
peer, _ = socket.create_server(("192.0.2.1", 7500)).accept()
peer.sendall(bytes(int(sys.argv[1]) * 1000000))' "$1" &
    soon sh -c 'ss -ltn | grep :7500'
    began="$(now_ms)"
    far bash -c 'cat </dev/tcp/192.0.2.1/7500 >/dev/null'
    echo $(($(now_ms) - began))
}

absence() {
    new_cluster near && load 1000 && healthy && stop 3
    load 1 && checkpoint
    sleep "${KV_ABSENCE_SECONDS:-300}"
    come_back
    healthy
    echo "bytes received after an absence, with 1 GB of data and 1 MB missed: $(metric 3 kv_network_received_bytes_total)"
}

link() {
    local tcp_ms began
    new_cluster far && stop 3 && load 120 && checkpoint && come_back
    for _ in $(seq "$rounds"); do
        tcp_ms="$(plain_tcp 120)"
        stop 3 && rm -r "$work/data/3" && come_back && healthy
        ratio "$tcp_ms" "$took_ms" >>"$work/snapshot"
        [ "$(snapshots)" = 1 ]
        began="$(now_ms)"
        far kvctl backup "$work/backup" --timeout 10m >/dev/null 2>&1 && rm "$work/backup"
        ratio "$tcp_ms" "$(now_ms) - $began" >>"$work/backups"
        stop 3 && load 100 && checkpoint && come_back && healthy
        ratio "$(plain_tcp 100)" "$took_ms" >>"$work/replay"
        [ "$(snapshots)" = 0 ] || echo "the log was not replayed"
    done
    report "snapshot of 120 MB, relative to plain TCP" <"$work/snapshot"
    report "backup of 120 MB, relative to plain TCP" <"$work/backups"
    report "replay of 100 MB, relative to plain TCP" <"$work/replay"
}

writes() {
    new_cluster far && stop 3 && load 100 && load 100 && checkpoint && rm -r "$work/data/3"
    kvbench run --workload put --records 10000 --value-bytes 10000 --no-load --rate 600 --seconds 600 >/dev/null 2>&1 &
    pids[load]=$!
    come_back && healthy
    echo "snapshots of 100 MB beside writes of 6 MB/s: $(snapshots)"
    stop load
}

# The leader's highest anonymous memory in MiB, while 1 GB is written.
peak_mib() {
    load 1000 &
    local loader=$!
    while kill -0 $loader 2>/dev/null; do
        awk '$1 == "RssAnon:" { print int($2 / 1024) }' "/proc/${pids[1]}/status"
        sleep 0.1
    done | sort -n | tail -n 1
}

memory() {
    local with_all
    for _ in $(seq "$rounds"); do
        new_cluster near && with_all="$(peak_mib)"
        new_cluster near && stop 3 && echo $(($(peak_mib) - with_all)) >>"$work/memory"
    done
    report "MiB that the leader needs more while a follower is away" <"$work/memory"
    echo "log kept then: $(metric 1 kv_log_kept_bytes) bytes"
}

puts() { kvbench run --workload put --records 100000 --no-load --closed --clients 64 --seconds "$1" | awk -F ', ' '$2 ~ /^Throughput/ { print $3 }'; }

# Node 3 misses twice as long as it is then measured for.
clients() {
    local before
    new_cluster near && load 300
    for _ in $(seq "$rounds"); do
        healthy && before="$(puts 3)"
        stop 3 && puts 6 >/dev/null && checkpoint && start 3
        ratio "$(puts 3)" "$before" >>"$work/clients"
    done
    report "puts during a catch-up, relative to before" <"$work/clients"
}

touch "$work/far" && unshare --net="$work/far" true
exec 3< <(exec python3 "$(dirname "$0")/delay_link.py" near far 70 15000000)
read -r _ <&3
ip link set far netns "$work/far"
ip link set lo up && ip link set near up mtu 9000 && ip address add 192.0.2.1/24 dev near
far sh -c 'ip link set lo up && ip link set far up mtu 9000 && ip address add 192.0.2.2/24 dev far'
for part in "${parts[@]}"; do "$part"; done
