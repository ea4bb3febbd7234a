#!/usr/bin/env bash
# A service of kind process whose replica c is 100 ms away. Its TLS handshake ends long after the others have answered.
source "$(dirname "$0")/lib.sh"
[ -w /dev/net/tun ] || skip "it needs /dev/net/tun and a network of its own"

python3 "$root/bench/scripts/delay_link.py" near far 50 100000000 >delay &
await 60 grep ready delay
ip link delete to-c
ip link set far netns c
printf '%s\n' "address add 10.0.0.3/32 dev far" "link set far up" "route add default dev far" | ip -n c -batch -
printf '%s\n' "link set near up" "route add 10.0.0.3/32 dev near" | ip -batch -
echo 1 | tee /proc/sys/net/ipv4/{ip_forward,conf/hub/proxy_arp} >/dev/null
echo 0 >/proc/sys/net/ipv4/neigh/hub/proxy_delay

say "deploy and status wait for the distant replica"
describe process 3
expect 0 service deploy --timeout 60s
[ "$failures" = 0 ] || done_
await 60 serves_at "a b c"

say "it has its share of the receipt key"
expect 0 ask put a 1
halt b kvd
expect 0 ask service receipt a proof
expect 0 is_receipt proof

say "stop notices that it still runs"
sed -i "/name: c/s|dir: $work/at|dir: $work/elsewhere|" vault.yaml
await 60 refuses "still answers" stop
describe process 3
done_
