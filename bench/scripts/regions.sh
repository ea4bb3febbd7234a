#!/usr/bin/env bash
# A cluster across regions, beside etcd (docs/operations/zones.md). Needs root, for its own network
# namespaces: one for each of three hosts, and one for the client. Every pair has a link with a delay.
# This store uses mutual TLS. etcd uses TLS between its nodes and for etcdctl, without client
# certificates; kvbench reaches it without TLS, which adds no round trip to a warm connection.
#
# usage: bench/scripts/regions.sh [BIN [ROUNDS [latency | connect | snapshots | cut | unwell]...]]
# shellcheck disable=SC2317 # the parts are called by name
set -euo pipefail
PATH="$(realpath "${1:-build/bin}"):$PATH:/usr/sbin:/sbin"
if [ $$ != 1 ]; then
    exec unshare -nmpf --kill-child --mount-proc bash "$0" "$@"
fi
rounds="${2:-3}" parts=("${@:3}")
[ "${#parts[@]}" -gt 0 ] || parts=(latency connect snapshots cut unwell)
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-regions-XXXXXX")"
export KV_CLUSTER="$work/cluster.yaml" ETCDCTL_API=3
unset KV_ENDPOINTS KV_IDENTITY KV_LOCK_TOKEN KVGATE_OPTIONS http_proxy https_proxy HTTP_PROXY HTTPS_PROXY
declare -A links nodes
trap 'set +e; { jobs -p | xargs kill -9; wait; } 2>/dev/null; umount "$work"/host-?; rm -rf "$work"' EXIT

now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }
report() { sort -n | awk -v what="$1" '{ v[NR] = $1 } END { printf "%s: %s (%s..%s)\n", what, v[int((NR + 1) / 2)], v[1], v[NR] }'; }

# soon COMMAND...: repeats it until it succeeds, for two minutes at most.
soon() {
    local end=$((SECONDS + 120))
    until "$@" >"$work/said" 2>&1; do
        [ $SECONDS -lt $end ] || { cat "$work/said" >&2; exit 1; }
        sleep 0.1
    done
}

# took COMMAND...: prints its milliseconds.
took() {
    local began
    began="$(now_ms)"
    "$@" >/dev/null
    echo $(($(now_ms) - began))
}

# ---- The network: host 0 is the client's, and host N has the address 192.0.2.1N ----

on() { nsenter --net="$work/host-$1" "${@:2}"; }

connect_hosts() {
    local host other
    python3 "$(dirname "$0")/delay_link.py" "link$1$2" "link$2$1" 0 100000000 "$work/link$1$2" >"$work/ready$1$2" &
    links[$1$2]=$!
    soon grep ready "$work/ready$1$2"
    for host in "$1" "$2"; do
        other=$(($1 + $2 - host))
        [ "$host" = 0 ] || ip link set "link$host$other" netns "$work/host-$host"
        on "$host" ip link set "link$host$other" up
        on "$host" ip route add "192.0.2.1$other" dev "link$host$other" src "192.0.2.1$host"
    done
}

make_network() {
    local host pair
    touch "$work"/host-{0..3}
    mount --bind /proc/self/ns/net "$work/host-0"
    for host in 0 1 2 3; do
        [ $host = 0 ] || unshare --net="$work/host-$host" true
        on $host ip link set lo up
        on $host ip address add "192.0.2.1$host/32" dev lo
    done
    for pair in 01 02 03 12 13 23; do connect_hosts "${pair:0:1}" "${pair:1}"; done
}

# link PAIR ROUND_TRIP_MS [LOSS_PERCENT]
link() {
    awk "BEGIN { print $2 / 2, ${3:-0} }" >"$work/link$1"
    kill -HUP "${links[$1]}"
}
regions() { link 01 0; link 02 30; link 03 140; link 12 30; link 23 70; link 13 140; }
everywhere() { for pair in "${!links[@]}"; do link "$pair" "$1"; done; }

# ---- The stores ----

start_node() {
    nsenter --net="$work/host-$1" kvd --config "$KV_CLUSTER" --node "$1" --dir "$work/kv-$1" >>"$work/kv-$1.log" 2>&1 &
    nodes[$1]=$!
}

start_kv() {
    local host
    printf '%s\n' "cluster: regions" "security: keys" "partitions: 3" "nodes:" >"$KV_CLUSTER"
    for host in 1 2 3; do echo "  - {id: $host, endpoint: 'tcp://192.0.2.1$host:7400', zone: r$host}"; done >>"$KV_CLUSTER"
    kvctl keygen >/dev/null
    for host in 1 2 3; do start_node $host; done
    soon kvctl status
    soon kvctl put warm up
}

etcd_at=(--endpoints "https://192.0.2.11:2380,https://192.0.2.12:2380,https://192.0.2.13:2380"
    --insecure-transport=false --insecure-skip-tls-verify)

# Its leader is on host 1.
start_etcd() {
    local host
    for host in 1 2 3; do
        nsenter --net="$work/host-$host" etcd --name "$host" --data-dir "$work/etcd-$host" --auto-tls --peer-auto-tls \
            --initial-cluster "1=https://192.0.2.11:2381,2=https://192.0.2.12:2381,3=https://192.0.2.13:2381" \
            --listen-peer-urls "https://192.0.2.1$host:2381" --initial-advertise-peer-urls "https://192.0.2.1$host:2381" \
            --listen-client-urls "http://192.0.2.1$host:2379,https://192.0.2.1$host:2380" \
            --advertise-client-urls "https://192.0.2.1$host:2380" >"$work/etcd-$host.log" 2>&1 &
    done
    soon etcdctl "${etcd_at[@]}" put warm up
    lead_etcd 1
}

lead_etcd() {
    local id
    id="$(etcdctl "${etcd_at[@]}" member list | awk -F', ' -v host="$1" '$3 == host { print $1 }')"
    soon etcdctl --endpoints 192.0.2.11:2379,192.0.2.12:2379,192.0.2.13:2379 move-leader "$id"
}

leaders_are() { [ "$(kvctl status -o json | jq -r '[.groups[].leader] | join(" ")')" = "$*" ]; }

# lead NODE...: the leaders of the oracle and the partitions.
lead() {
    local group=0 node
    for node in "$@"; do kvctl leader prefer "$node" --group $((group++)) >/dev/null; done
    soon leaders_are "$@"
}

# key_on PARTITION
key_on() { kvctl where key{1..40} | awk -v partition="$1" '$2 == partition && !found++ { print $1 }'; }

# ---- The parts ----

# mean_ms OPTION...: of one client.
mean_ms() {
    kvbench run --records 30 --clients 1 --seconds 4 --warmup 3 -o json "$@" 2>/dev/null |
        jq '.run.all.mean_us / 100 | round / 10'
}

# stale_ms: the mean of 100 stale reads of a new process, one after the other.
stale_ms() {
    local line began i
    coproc kvctl pipe
    began="$(now_ms)"
    for i in $(seq 100); do
        echo "{\"op\":\"get\",\"key\":\"key$i\",\"stale\":true}" >&"${COPROC[1]}"
        read -r line <&"${COPROC[0]}"
        [[ "$line" = *not_found* || "$line" = *'"ok"'* ]] || { echo "$line" >&2; exit 1; }
    done
    awk "BEGIN { print $(($(now_ms) - began)) / 100 }"
    kill "$COPROC_PID"
    wait "$COPROC_PID" || true
}

latency() {
    local workload name
    regions
    for _ in $(seq "$rounds"); do
        lead 1 1 2 3
        for workload in put get; do mean_ms -w $workload >>"$work/$workload, leaders in all regions"; done
        lead 1 1 1 1
        for workload in put get; do
            mean_ms -w $workload >>"$work/$workload, leaders at node 1"
            mean_ms -w $workload --driver etcd --endpoints 192.0.2.11:2379 >>"$work/$workload, etcd with its leader at node 1"
        done
        stale_ms >>"$work/get, stale"
        lead 2 2 2 2
        lead_etcd 2
        mean_ms -w get >>"$work/get, leaders at node 2"
        mean_ms -w get --driver etcd --endpoints 192.0.2.11:2379 >>"$work/get, etcd with its leader at node 2"
        lead_etcd 1
    done
    for name in "$work"/put,* "$work"/get,*; do report "ms of a ${name##*/}" <"$name"; done
}

connect() {
    local trip_ms=100 name
    everywhere $trip_ms
    lead 1 1 2 3
    local key identity="$work/keys/user-admin.pem"
    key="$(key_on 2)"
    for _ in $(seq $((3 * rounds))); do
        took kvctl put "$key" v --identity "$identity" >>"$work/new kvctl put, with all endpoints"
        took kvctl put "$key" v --identity "$identity" --endpoints 192.0.2.13:7400 >>"$work/new kvctl put, with an endpoint that leads neither group"
        took kvctl get "$key" --identity "$identity" >>"$work/new kvctl get"
        took etcdctl "${etcd_at[@]}" put "$key" v >>"$work/new etcdctl put"
    done
    for name in "$work"/new\ *; do
        awk "{ printf \"%.1f\\n\", \$1 / $trip_ms }" "$name" | report "round trips of a ${name##*/}"
    done
}

# count_successes WHAT TIMES COMMAND...
count_successes() {
    local good=0 began=$SECONDS
    for _ in $(seq "$2"); do "${@:3}" >/dev/null && good=$((good + 1)); done
    echo "$1: $good of $2 succeeded, in $((SECONDS - began)) s"
}

snapshots() {
    local writer keys
    regions
    lead 1 1 2 3
    for keys in 1 2; do
        kvbench run -w put --records 300 --rate 50 --seconds 3600 --keys-per-command $keys --multi $((100 * (keys - 1))) >/dev/null 2>&1 &
        writer=$!
        sleep 8
        echo "with 50 writes a second, each on $keys partition(s):"
        count_successes "  snapshots" $((2 * rounds)) kvctl snapshot open
        count_successes "  exports" "$rounds" kvctl export -q
        count_successes "  scans" $((2 * rounds)) kvctl scan --prefix user
        kill $writer
        wait $writer || true
    done
}

cut() {
    local keys began ms
    everywhere 4
    lead 1 1 2 3
    keys=("$(key_on 2)" a "$(key_on 3)" b)
    for _ in $(seq "$rounds"); do
        took kvctl mput "${keys[@]}" >>"$work/before"
        link 23 4 100
        began="$(now_ms)"
        until ms="$(took kvctl mput "${keys[@]}" --timeout 10s)" && [ "$ms" -lt 500 ]; do :; done
        echo $(($(now_ms) - began)) >>"$work/until"
        for _ in 1 2 3 4 5; do took kvctl mput "${keys[@]}"; done >>"$work/during"
        leaders_are 1 1 2 3
        link 23 4
        soon kvctl status
        sleep 2
    done
    report "ms of a new kvctl mput on two partitions" <"$work/before"
    report "ms from the cut between their leaders until it takes under 500 ms" <"$work/until"
    report "ms that it takes during the cut" <"$work/during"
}

node_3_loses() { for pair in 13 23; do link $pair 4 "$1"; done; }
transfers_to_3() { cat "$work"/kv-[12].log | grep -c 'transfers the leadership to node 3' || true; }

# The operator wants node 3 to lead, and else node 1. Node 3 has just been restarted each time.
unwell() {
    local before fault
    everywhere 4
    for fault in "loses 10 % of its packets" "is cut off for 4 s in every 30"; do
        lead 1 1 1 1
        kill "${nodes[3]}"
        wait "${nodes[3]}"
        kvctl leader prefer 3 1 --group 1 >/dev/null
        sleep 3
        before="$(transfers_to_3)"
        start_node 3
        for _ in $(seq "$rounds"); do
            case "$fault" in
            loses*) node_3_loses 10 && sleep 30 ;;
            *) sleep 4 && node_3_loses 100 && sleep 4 && node_3_loses 0 && sleep 22 ;;
            esac
        done
        echo "transfers to a node that $fault, in $((30 * rounds)) s: $(($(transfers_to_3) - before))"
        kvctl doctor | grep -F 'its link to' || true
        node_3_loses 0
    done
}

make_network
start_kv
[[ " ${parts[*]} " != *" latency "* && " ${parts[*]} " != *" connect "* ]] || start_etcd
for part in "${parts[@]}"; do "$part"; done
