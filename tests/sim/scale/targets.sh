#!/usr/bin/env bash
# The simulated cluster scales as docs/bench/scaling.md says. usage: targets.sh KVSIM_SCALE [all]
set -euo pipefail
shopt -s inherit_errexit
program="$1"
. "$(dirname "$0")/lib.sh"

# mean FIELD OPTION...: with bundles, the instructions of one seed are up to 2 % from this mean.
mean() {
    local seed
    for seed in 1 2 3 4; do measure "$@" "seed=$seed"; done | awk '{ sum += $1 } END { print sum / NR }'
}

# budget WHAT FOUND RECORDED: a figure that has fallen is recorded again, so that it cannot rise unseen.
budget() {
    expect "thousand instructions for $1" "$2" ">= 0.97 * $3 && value <= 1.03 * $3"
}

# At this level, each MPUT and TXN leaves by itself, as it does from a client that does not pipeline.
single=level=53

one="$(measure rate apart=1 keys=2 clients=256 records=2000 span=0 ms=1000 $single)"
for target in 1:0.82 10:0.68; do
    four="$(measure rate apart=1 keys=2 partitions=4 clients=1024 connections=4 records=8000 $single "span=${target%:*}")"
    expect "share of linear on four partitions, ${target%:*} % spanning" "$four / 4 / $one" ">= ${target#*:}"
    expect "commands a second there" "$four" ">= 4 * 48000 * ${target#*:}"
done

for target in 10:340000 100:170000; do
    [ "${2:-}" = all ] || break
    eight="$(measure rate apart=1 keys=2 partitions=8 clients=2048 connections=8 records=16000 "span=${target%:*}")"
    expect "bundled commands a second on eight partitions, ${target%:*} % spanning" "$eight" ">= ${target#*:}"
done

# Bundles slow down neither a light load nor contended transfers between distant nodes.
distant=(apart=1 keys=2 partitions=2 latency=1000 sync=500 warm=300 ms=300)
light=("${distant[@]}" span=0 steady=1 rate=2000)
expect "latency of a light load between zones, with bundles to without" \
    "$(measure p50_us "${light[@]}") / $(measure p50_us "${light[@]}" $single)" "<= 1.05"
contended=("${distant[@]}" span=100 bank=1 ordered=0 records=30 connections=2)
expect "contended transfers between zones, with bundles to without" \
    "$(measure rate "${contended[@]}") / $(measure rate "${contended[@]}" $single)" ">= 0.93"

if [ "${2:-}" = all ]; then
    partly=("${distant[@]}" span=10 partitions=4 clients=1024 connections=4 records=8000 warm=400
        ps=300 write=40 send=25 receive=12)
    expect "the same if 10 % of them span partitions" \
        "$(measure rate "${partly[@]}") / $(measure rate "${partly[@]}" $single)" ">= 0.93"
    crowd=(clients=256 connections=256 ps=300 send=4 receive=2)
    expect "puts on 256 connections with syncs of 0.6 ms, to those with 1 ms" \
        "$(measure rate "${crowd[@]}" sync=600) / $(measure rate "${crowd[@]}" sync=1000)" ">= 1.05"
    tenants=(apart=1 partitions=8 clients=4096 connections=8 tenants=300)
    expect "unequal tenants on eight partitions, after 'partition even' to before" \
        "$(measure rate "${tenants[@]}" even=1) / $(measure rate "${tenants[@]}")" ">= 1.25"
fi

# In 200 ms, the few spanning commands make this rate vary by 3 % between seeds, and in a second by 1 %.
mixed="$(mean rate partitions=2 clients=256 span=1 ms=1000)"
expect "puts a second, 1 % of them spanning" "$mixed" ">= 120000"

fast="$(measure rate partitions=4 keys=2 get=1 writers=3 span=100)"
slow="$(measure rate partitions=4 keys=2 get=1 writers=3 span=100 sync=2000)"
expect "readers beside spanning writers, fast disk to slow disk" "$fast / $slow" ">= 0.72"

one="$(measure rate keys=10 get=1)"
four="$(measure rate keys=10 get=1 partitions=4)"
expect "MGET of ten keys, four partitions to one" "$four / $one" ">= 0.8"

two="$(measure user partitions=2 keys=2 span=100 ms=500 $single)"
budget "two keys on two partitions" "$two" 142.1
budget "the same with offers" "$(measure user apart=1 partitions=2 keys=2 span=100 ms=500 $single)" 170.8
budget "ten keys on four partitions" "$(mean user partitions=4 keys=10 ms=500 $single)" 456.3
budget "two keys on two partitions, bundled" "$(mean user partitions=2 keys=2 span=100)" 26.0
budget "a transfer, bundled" "$(measure user partitions=2 keys=2 span=100 bank=1)" 61.4
budget "ten keys on four partitions, bundled" "$(mean user partitions=4 keys=10)" 196.1
# With ps=10000, each instruction counts ten times.
budget "ten pipelined puts beside a history" "$(mean user ps=10000 history=1)" 75.0
budget "ten pipelined puts within one" "$(mean user ps=10000 history=2)" 159.4
call="$(measure user calls=1 clients=1 records=100 ms=3000)"
budget "a procedure call" "$call" 129.8
budget "a slow call, whose outcome is often logged" "$(measure user calls=2 clients=1 records=100 ms=3000)" 140.4
budget "a call on 30 rows" "$(measure user calls=3 clients=1 records=100 ms=1000)" 242.8
budget "that call, if it borrows from another partition" \
    "$(measure user calls=4 partitions=2 clients=1 records=100 ms=1000)" 466.9

busy_tags() { measure user calls=1 "tags=$1" "clients=$1" connections=4 records=10 warm=1000 ms=600; }
expect "instructions for a call with 3,000 busy tags, to 30" "$(busy_tags 3000) / $(busy_tags 30)" "<= 1.3"

again="$(measure user partitions=2 keys=2 span=100 ms=500 $single)"
expect "difference between two runs" "$two - $again" "== 0"
exit "$missed"
