#!/usr/bin/env bash
# A backup over a link on which one chunk takes seconds succeeds, and receives each chunk once.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
{ [ -n "${KV_OWN_NETWORK:-}" ] && [ -w /dev/net/tun ]; } || skip "it needs /dev/net/tun and a network of its own"
PATH="$PATH:/usr/sbin:/sbin"

start --nodes 1 --partitions 1
head -c 800000 /dev/urandom >"$work/value"
expect 0 kvctl put --read-files large @"$work/value" --timeout 30s

# The client's namespace has no loopback device, so it reaches 127.0.0.1 through the link.
python3 "$(dirname "$0")/../support/delay_link.py" near far 5 80000 >"$work/link" &
link=$!
unshare -n sh -c 'echo ready; exec tail -f /dev/null' >"$work/namespace" &
namespace=$!
trap 'kill $link $namespace; finish' EXIT
await 60 grep ready "$work/link"
await 60 grep ready "$work/namespace"
ip link set far netns $namespace
connect="echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet && ip link set"
expect 0 sh -c "$connect near up && ip route add 10.0.0.2 dev near"
expect 0 nsenter -n -t $namespace sh -c \
    "$connect far up && ip address add 10.0.0.2 dev far && ip route add default dev far"

expect 0 nsenter -n -t $namespace kvctl backup "$work/slow.kvb"
expect 0 kvctl backup check "$work/slow.kvb"
received="$(awk '$1 == "far:" { print $2 }' /proc/$namespace/net/dev)"
expect 0 test "$received" -lt 1000000
done_
