#!/usr/bin/env bash
# A tag's leader loses its followers while borrowing calls wait in its line, but still reaches the
# lender. The next leader orders the calls that only the lender has kept, and no node ends.
# [admission.md, A5]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/own_network.sh"
# shellcheck source=tests/system/apart.sh
. "$(dirname "$0")/../system/apart.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

# Rules that name ports must come before the rule for local addresses.
{ ip rule add pref 100 lookup local && ip rule del pref 0 &&
    ip rule add pref 10 ipproto tcp sport 1 dport 1 blackhole; } || skip "it needs routing rules with ports"

pid_of() { head -n 1 "$KV_CLUSTER/node-$1/pid" | cut -d ' ' -f 1; }
runs() { grep -qs kvd "/proc/$(pid_of "$1")/cmdline"; }
count_calls() { kvctl get '{a}count' --timeout 10s; }
has_calls() { [ "$(count_calls)" -ge "$1" ]; }
is_replaced() { status_is ".groups[2].leader | . != null and . != $1"; }

# ports_of NODE: the local and the remote port of each of its connections.
ports_of() {
    ss -Htnp state established | awk -v pid="pid=$(pid_of "$1")," \
        'index($0, pid) { sub(/.*:/, "", $3); sub(/.*:/, "", $4); print $3, $4 }'
}

# cut_link NODE NODE: their present connections carry nothing more.
cut_link() {
    local here there
    while read -r here there; do
        ip rule add pref 10 ipproto tcp sport "$here" dport "$there" blackhole
        ip rule add pref 10 ipproto tcp sport "$there" dport "$here" blackhole
    done < <(grep -xFf <(ports_of "$2" | awk '{ print $2, $1 }') <(ports_of "$1"))
}

# A connection that the last round has broken may come back only now, so each look cuts again.
loses_followers() {
    for node in 4 5 6; do [ "$node" = "$1" ] || cut_link "$1" "$node"; done
    is_replaced "$1"
}

repair_links() { while ip rule del pref 10 2>/dev/null; do :; done; }

start_apart
use_procedures unruly
expect 0 kvctl move --tag '{a}' --to 2 --timeout 60s
expect 0 kvctl move --tag '{b}' --to 1 --timeout 60s
expect 0 kvctl put '{a}count' 0 --timeout 60s
touch "$work/busy"
for client in {1..16}; do
    while [ -e "$work/busy" ]; do
        kvctl call '{a}' idle 100 --borrow "{b}$client" --timeout 60s -q
        echo "exit $?"
    done >"$work/client-$client" 2>&1 &
done

for round in {1..4}; do
    say "cut $round"
    await 60 has_calls $(($(count_calls) + 10))
    leader="$(leader_of 2)"
    await 60 loses_followers "$leader"
    await 60 has_calls $(($(count_calls) + 10))
    repair_links
    for node in {1..6}; do expect 0 runs "$node"; done
    [ "$failures" = 0 ] || done_
done

rm "$work/busy"
wait
same "calls that failed" "" "$(grep -h '^exit [^0]' "$work"/client-*)"
same "each call ran once" "$(cat "$work"/client-* | grep -c '^exit 0')" "$(count_calls)"
done_
