#!/usr/bin/env bash
# A value that takes seconds on a link gets through, once on each, without an election; deadlines hold meanwhile.
. "$(dirname "$0")/own_network.sh"
ip link set lo mtu 1500
rate() { tc qdisc replace dev lo root tbf rate "$1" burst 16k latency 50ms; }
rate 1gbit || skip "tc cannot limit the rate of a link here"
head -c 1000000 /dev/urandom >"$work/value"
carried() { tc -s qdisc show dev lo | awk '$1 == "Sent" { print $2 }'; }
terms() { status_of '[.groups[].term]'; }

# carries MEGABYTES COMMAND...: it succeeds, and the network carries so many, rounded down.
carries() {
    local before began=$SECONDS
    before="$(carried)"
    expect 0 "${@:2}"
    echo "  $(($(carried) - before)) bytes in $((SECONDS - began)) s"
    same "megabytes" "$1" $((($(carried) - before) / 1000000))
}
get_whole() { kvctl get large --raw --timeout 60s | cmp - "$work/value"; }
all_have() { [ "$(kvctl status -o json | jq -c '[.groups[1].members[].keys]')" = "[1,1,1]" ]; }
put_everywhere() { kvctl put --read-files large "@$work/value" --timeout 60s && await 30 all_have; }

say "a client at 2 Mbit/s"
start --nodes 1 --partitions 1
rate 2mbit
carries 1 kvctl put --read-files large "@$work/value" --timeout 60s
rate 4mbit
carries 1 get_whole
rate 1mbit
began="$(now_ms)"
expect 6 kvctl put --read-files large "@$work/value" --timeout 1s
! is_timed || same "ends soon behind its deadline" 1 $(($(now_ms) - began < 6000)) # the value would take 8 s
rate 1gbit

say "a burst of puts waits in its client, which sends only what can be answered in time"
head -c 90000 /dev/zero | tr '\0' x >"$work/text"
seq 100 | jq -c --rawfile text "$work/text" '{op: "put", key: "k\(.)", value: $text}' >"$work/puts"
rate 8mbit
kvctl pipe --timeout 2s <"$work/puts" >"$work/answers" || true
answered() { jq -r .status "$work/answers" | grep -cx "$1" || true; }
echo "  $(answered ok) ok, $(answered unavailable) not executed, $(answered in_doubt) in doubt"
! is_timed || same "some are answered, and few are in doubt" 1 $(($(answered ok) >= 5 && $(answered in_doubt) <= 15))
rate 1gbit
kvctl cluster destroy -q

say "three nodes and a client that share 6 Mbit/s"
KVD_OPTIONS="${KVD_OPTIONS:-} --keep-leaders" start --nodes 3 --partitions 1
before="$(terms)"
rate 6mbit
carries 3 put_everywhere
same "terms" "$before" "$(terms)"
done_
