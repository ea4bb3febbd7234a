#!/usr/bin/env bash
# Peers and running clients follow nodes to other addresses, also while the names are out of date.
# shellcheck disable=SC2154 # lib.sh sets work and failures
. "$(dirname "$0")/../system/own_network.sh"

# Both take the last byte of each node's address.
names() { printf '127.0.0.%s one\n127.0.0.%s two\n127.0.0.%s three\n' "$@" >"$work/hosts"; }
listens() {
    local id=0 name
    for name in one two three; do
        id=$((id + 1))
        echo "  - {id: $id, endpoint: \"tcp://$name:7400\", listen: \"tcp://127.0.0.${!id}:7400\"}"
    done | cat "$work/head" - >"$work/nodes.new"
    mv "$work/nodes.new" "$work/nodes.yaml" # a node may be reading it
}
pids=()
serve() {
    KV_LINK_FAULTS="$work/faults-$1" kvd --config "$work/nodes.yaml" --node "$1" \
        --dir "$work/data-$1" --monitor "127.0.0.1:940$1" \
        ${KV_SECURE:+--identity "$work/keys/node-$1.pem"} 2>>"$work/log-$1" &
    pids[$1]=$!
}
crash() { kill -9 "${pids[$1]}" && wait "${pids[$1]}" 2>/dev/null; }
readiness() { curl --noproxy '*' -s "http://127.0.0.1:940$1/readyz" | grep "$2"; }
put() { echo "{\"op\":\"put\",\"key\":\"$1\",\"value\":\"1\"}" >&3; }
client_is_at() { ss -Htnp state established dst "127.0.0.$1" | grep "pid=$client,"; }
trap 'kill -9 $(jobs -p) 2>/dev/null; wait 2>/dev/null
    [ $failures = 0 ] || tail "$work"/log-*; finish' EXIT

names 11 12 13
echo 'hosts: files' >"$work/nsswitch"
mount --bind "$work/hosts" /etc/hosts || skip "it cannot mount file systems here"
mount --bind "$work/nsswitch" /etc/nsswitch.conf || skip "it cannot mount file systems here"
security=none
[ -z "${KV_SECURE:-}" ] || security=keys
printf 'cluster: moved\npartitions: 1\nsecurity: %s\nnodes:\n' $security >"$work/head"
listens 11 12 13
if [ -n "${KV_SECURE:-}" ]; then
    expect 0 kvctl keygen --cluster "$work/nodes.yaml"
    export KV_IDENTITY="$work/keys/user-admin.pem"
fi
export KV_ENDPOINTS=one:7400
for node in 1 2 3; do serve $node; done
await 60 kvctl status || done_

say "two nodes exchange their addresses, and the names follow later"
await 60 kvctl leader prefer 2
lead 1 --to 2
mkfifo "$work/requests"
kvctl pipe --timeout 60s <"$work/requests" >"$work/answers" &
client=$!
exec 3>"$work/requests"
put before
await 30 kvctl get before
crash 2
crash 3
listens 11 13 12
serve 2
serve 3
put during
await 30 client_is_at 12
await 30 grep "expects another node" "$work/log-3"
names 11 13 12
await 30 kvctl status
lead 1 --to 2
put after
await 30 kvctl get after

say "a node is not ready until every running voter has reached it"
echo "3 cut_out" >"$work/faults-1"
await 30 grep "faults.*applied" "$work/log-1"
lead 0 --to 2
crash 3
serve 3
await 30 readiness 3 "has not reached this node"
expect_soon 11 "node 3: node 1 has not reached it" kvctl status
crash 1
await 30 readiness 3 '^ok'
rm "$work/faults-1"
serve 1

say "a node is found at the source address of its connections, which its name never gets"
crash 3
listens 11 13 1
serve 3
await 30 readiness 3 '^ok'

say "that address is a wrong guess for another node, which is then found by its name"
crash 2
listens 11 14 1
serve 2
await 30 readiness 2 "no leader"
names 11 14 1
await 30 kvctl status
done_
