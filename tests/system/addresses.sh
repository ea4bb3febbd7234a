#!/usr/bin/env bash
# Nodes are found by names, listen where they are told, and may move while the others run.
. "$(dirname "$0")/own_network.sh"
six=::1
ip -6 address show lo | grep -q ::1 || six=127.0.0.2
hosts() { printf '127.0.0.1 localhost\n%s two\n%s three\n' "$six" "$1" >"$work/hosts"; }
hosts 127.0.0.3
echo 'hosts: files' >"$work/nsswitch"
{ mount --bind "$work/hosts" /etc/hosts && mount --bind "$work/nsswitch" /etc/nsswitch.conf; } || skip "it cannot mount file systems here"
mkdir "$KV_CLUSTER"
file="$KV_CLUSTER/cluster.yaml"
cat >"$file" <<EOF
# Made by kvctl cluster start.
cluster: named
partitions: 1
security: none
nodes:
  - {id: 1, endpoint: "tcp://localhost:7401"}
  - {id: 2, endpoint: "tcp://two:7402"}
  - {id: 3, endpoint: "tcp://three:7403"}
EOF
# The gateway stores a setting in a new cluster, which the replicas count too.
all_have() {
    local keys
    keys=$(($1 + $(kvctl scan --all --count-only) - $(kvctl scan --count-only)))
    [ "$(kvctl status -o json | jq -c '[.groups[1].members[].keys]')" = "[$keys,$keys,$keys]" ]
}

say "names are bound and reached, also one with only an IPv6 address"
start
expect 0 kvctl put a 1
await 20 all_have 1

say "a name gets another address"
kvctl cluster kill 3 -q
expect_soon 10 "node 3 (tcp://three:7403): connection refused" kvctl status
hosts 127.0.0.4
expect 0 kvctl cluster restart 3
expect 0 kvctl put b 1
await 20 all_have 2

say "a node gets another endpoint, and listens elsewhere"
sed -i 's|"tcp://three:7403"|"tcp://127.0.0.5:7405", listen: "tcp://*:7405"|' "$file"
expect 0 kvctl cluster restart 3
expect 0 kvctl --endpoints 127.0.0.6:7405 put c 1
await 20 all_have 3

say "what cannot be reached or bound says why"
expect_soon 5 "tcp://nowhere:7401: no such host" kvctl --endpoints nowhere:7401 --timeout 500ms get a
ip address add 192.0.2.1/32 dev lo
expect 69 kvd --dev --listen 192.0.2.2:7410
has "advice" "not an address of this machine; 'listen: tcp://*:7410' listens on all" "$err"
expect 2 kvd --dev --transport pigeon
expect 2 env KV_TRANSPORT=pigeon kvctl get a
has "reason" "KV_TRANSPORT" "$err"

say "a client is told the address that it has used, not 0.0.0.0"
for transport in direct zeromq; do
    kvd --dev --listen 0.0.0.0:7410 --security none --transport $transport 2>/dev/null &
    await 20 kvctl --endpoints 192.0.2.1:7410 status
    same "endpoint" tcp://192.0.2.1:7410 "$(kvctl --endpoints 192.0.2.1:7410 status -o json --timeout 30s | jq -r '.nodes[0].endpoint')"
    kill $!
    wait $!
done
done_
