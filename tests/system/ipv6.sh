#!/usr/bin/env bash
# The example of three machines works with only IPv6, and opens no IPv6 where IPv4 works.
# shellcheck source=tests/system/own_network.sh
. "$(dirname "$0")/own_network.sh"
for id in 1 2 3; do ip address add "2001:db8::$id" dev lo || skip "it needs IPv6"; done
ip address add 192.0.2.1 dev lo
printf '2001:db8::%s db%s\n' 1 1 2 2 3 3 >"$work/hosts"
sed 's/.* db1/127.0.1.1 db1/' "$work/hosts" >"$work/debian"
echo 'hosts: files' >"$work/nsswitch"
{ mount --bind "$work/hosts" /etc/hosts && mount --bind "$work/nsswitch" /etc/nsswitch.conf; } || skip "it cannot mount file systems here"
sed -E '/^security/d; /id: [123]/s/(id: (.).*)7400(.*)7400/\1740\2\3740\2/' "$(dirname "$0")/../../docs/examples/cluster-3.yaml" >"$work/example.yaml"
cd "$work" || exit
sed 's/, listen: "[^"]*"//' example.yaml >bare.yaml
pids=()
trap 'kill "${pids[@]}"; wait; finish' EXIT

# node ID HOSTS FILE: starts it, or starts it again, with its own /etc/hosts.
node() {
    [ -z "${pids[$1]:-}" ] || { kill "${pids[$1]}" && wait "${pids[$1]}"; }
    unshare -m sh -c "mount --bind $2 /etc/hosts &&
        exec kvd --config $3 --node $1 --dir data-$1 --security none --monitor '[::]:748$1'" 2>"log-$1" &
    pids[$1]=$!
}

say "a name that binds a node to loopback"
node 1 debian bare.yaml
await 20 grep "db1:7401 is a loopback address" log-1
expect_soon 9 "where the others can reach them" kvctl status --endpoints 127.0.1.1:7401

say "a name of both families"
echo "192.0.2.1 db1" | cat - hosts >both
node 1 both example.yaml
expect_soon 9 "no quorum" kvctl status --endpoints 192.0.2.1:7401
same "IPv6 listeners" "" "$(ss -6Hltn sport 7401)"

say "only IPv6"
node 1 debian example.yaml
for id in 2 3; do node "$id" hosts example.yaml; done
await 30 kvctl put a 1 --endpoints db1:7401
await 30 kvctl ready db1:7481
expect 1 grep loopback log-1 log-2 log-3
kvgate --endpoints db2:7402 --http '[::1]:7380' &
pids+=($!)
await 30 kvctl ready '[::1]:7380'
done_
