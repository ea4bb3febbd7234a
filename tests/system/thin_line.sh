#!/usr/bin/env bash
# A leader that fails is replaced soon, and a healthy one is not, although one voter's line is thin and full.
# shellcheck disable=SC2317 # await calls the functions
. "$(dirname "$0")/own_network.sh"
ip link set lo mtu 1500
export KVD_OPTIONS="--keep-leaders --unsafe-no-sync"
alarms_expected=1
head -c 1000000 /dev/urandom >"$work/value"

# open LEADER: node 1 leads the first partition, and LEADER the second.
open() {
    tc qdisc del dev lo root 2>/dev/null
    start --nodes 3 --partitions 2 --tags --timeout 60s
    lead 0 --to 2
    lead 1 --to 1
    lead 2 --to "$1"
    expect 0 kvctl move --tag '{a}' --to 1 --timeout 60s
    expect 0 kvctl move --tag '{b}' --to 2 --timeout 60s
    expect 0 kvctl put '{a}row' the-only-value
    endpoints=$(status_of '[.nodes[:2][].endpoint] | join(",")')
}
# limit RATE: for all traffic into node 3.
limit() {
    local port
    port=$(status_of '.nodes[2].endpoint | split(":") | last')
    {
        tc qdisc add dev lo root handle 1: htb &&
            tc class add dev lo parent 1: classid 1:2 htb rate 1gbit quantum 1500 &&
            tc qdisc add dev lo parent 1:2 tbf rate "$1" burst 16k latency 50ms &&
            tc filter add dev lo parent 1: protocol ip u32 match ip dport "$port" 0xffff flowid 1:2
    } || skip "tc cannot limit the rate of a link here"
}
has_carried() { [ "$(tc -s qdisc show dev lo | awk '$1 == "Sent" { last = $2 } END { print last }')" -gt "$1" ]; }
fill() {
    while [ -d "$KV_CLUSTER" ]; do kvctl put --read-files '{b}large' "@$work/value" --endpoints "$endpoints" -q; sleep 0.5; done &
    await 60 has_carried 700000
}
# A node with a damaged row restarts, and may win the election itself.
elections() { cat "$KV_CLUSTER"/node-*/log | grep -c "group 1.*leads"; }
has_elected() { [ "$(elections)" -gt "$before" ]; }
# is_replaced_within MS COMMAND...
is_replaced_within() {
    local began
    before=$(elections)
    "${@:2}"
    began=${began:-$(now_ms)} # The command may have set it.
    await 40 has_elected
    echo "  $(($(now_ms) - began)) ms"
    ! is_timed || same "within $1 ms" 1 $(($(now_ms) - began < $1))
    kvctl cluster destroy -q
    wait
}

say "a healthy leader stays while the large values of six partitions share the line"
start --nodes 3 --partitions 6 --tags --timeout 60s
truncate -s 160000 "$work/part"
for group in {1..6}; do
    lead "$group" --to 1
    expect 0 kvctl move --tag "{t$group}" --to "$group" --timeout 60s
done
endpoints=$(status_of '.nodes[0].endpoint')
candidacies() { grep -c 'is a candidate' "$KV_CLUSTER/node-3/log"; }
before=$(candidacies)
limit 1mbit
for group in {1..6}; do kvctl put --read-files "{t$group}large" "@$work/part" --endpoints "$endpoints" -q & done
await 60 has_carried 1000000
same "candidacies of node 3" "$before" "$(candidacies)"
wait
kvctl cluster destroy -q

say "the leader hangs in the middle of a large value"
open 2
limit 1mbit
expect 0 kvctl put --read-files '{a}large' "@$work/value" --endpoints "$endpoints"
await 60 has_carried 100000
is_replaced_within 2600 kvctl cluster pause 1 -q

places() { grep -abo the-only-value "$1" | cut -d: -f1; }
damage() {
    local file="$KV_CLUSTER/node-1/data/state/1/data.mdb"
    for place in $(places "$file"); do
        printf X | dd of="$file" bs=1 seek="$place" conv=notrunc status=none
    done
    kvctl get '{a}row' --endpoints "$endpoints" -q >/dev/null &
    await 60 grep -q ALARM "$KV_CLUSTER/node-1/log"
}
for sender in 1 2; do
    say "the leader finds a damaged row, while node $sender fills the line for another partition"
    open $sender
    expect 0 kvctl checkpoint --timeout 60s
    limit 2mbit
    fill
    is_replaced_within 5000 damage
done
kill_and_write() {
    kvctl cluster kill 1 -q
    began=$(now_ms)
    expect 0 kvctl put '{a}row' another --endpoints "$endpoints" --timeout 60s
}
say "the leader is killed, and neither the votes nor the next write wait behind another partition's data"
open 2
limit 2mbit
fill
is_replaced_within 2600 kill_and_write
done_
