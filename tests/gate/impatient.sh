#!/usr/bin/env bash
# Three nodes that can each send 20 Mbit/s, and a gateway whose callers give up without saying when.
# The callers are in impatient.py; arguments select some of its tests. No process outlives the test.
export PATH="$PATH:/usr/sbin:/sbin"
if [ -z "${KV_OWN_NETWORK:-}" ]; then
    unshare -rnmpf --mount-proc sh -c 'mount -t tmpfs none /run && ip link add name hub type bridge && ip link add type veth &&
        tc qdisc add dev veth0 root tbf rate 1mbit burst 16k latency 50ms && ip netns add n' || { echo "skipped: it needs namespaces and network devices of its own"; exit 77; }
    KV_OWN_NETWORK=1 exec unshare -rnmpf --mount-proc --kill-child bash "$0" "$@"
fi
. "$(dirname "$0")/../system/lib.sh"

export KV_CLUSTER="$work/cluster.yaml"
printf 'cluster: slow\npartitions: 3\nsecurity: none\nnodes:\n' >"$KV_CLUSTER"
printf '  - {id: %s, endpoint: "tcp://10.0.0.%s:7400"}\n' 1 1 2 2 3 3 >>"$KV_CLUSTER"
mount -t tmpfs none /run
ip link set lo up
ip link add name hub up type bridge
ip address add 10.0.0.100/24 dev hub
nodes=()
for i in 1 2 3; do
    ip netns add "node-$i"
    ip link add name "to-$i" up master hub type veth peer name eth0 netns "node-$i"
    printf '%s\n' "address add 10.0.0.$i/24 dev eth0" "link set eth0 up" "link set lo up" | ip -n "node-$i" -batch -
    tc -n "node-$i" qdisc add dev eth0 root tbf rate 20mbit burst 16k latency 50ms
    ip netns exec "node-$i" kvd --config "$KV_CLUSTER" --node "$i" --dir "$work/node-$i" --monitor off >"$work/node-$i.log" 2>&1 &
    nodes+=($!)
done
await 60 kvctl status

ulimit -Sn "$(ulimit -Hn)"
(cd "$(dirname "$0")" && /usr/bin/python3 -B -W ignore -m unittest "${@:-impatient}") || complain "the gateway's callers"
kill "${nodes[@]}"
wait
[ "$failures" = 0 ] || tail -n 20 "$work"/node-*.log
done_
