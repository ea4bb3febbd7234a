#!/usr/bin/env bash
# A local cluster with the round trips of three regions works with default settings, shows its links,
# and bypasses a broken one.
. "$(dirname "$0")/../system/lib.sh"

leaders_are() { status_is "[.groups[].leader] == [$1]"; }
key_on() { kvctl where key{1..40} | awk -v partition="$1" '$2 == partition && !found++ { print $1 }'; }
link_is() { kvctl top -o json | strict_jq -e ".tables.links[] | select(.from == $1 and .to == $2) | $3"; }
metrics() { curl -s --noproxy '*' "$(kvctl status -o json | jq -r ".nodes[$1 - 1].monitor")/metrics"; }

start --zones eu,us,asia --delay eu:us=30ms,us:asia=70ms,eu:asia=140ms
expect 0 kvctl leader prefer eu
expect 0 kvctl leader prefer us --group 1
expect 0 kvctl leader prefer asia --group 2
await 90 leaders_are 1,2,3

say "the round trips are measured"
await 60 link_is 1 3 '.round_trip_ms >= 140 and .state == "good"'
has "doctor" "node 2 to node 3: round trip " "$(kvctl doctor)"
if is_timed; then
    await 60 link_is 1 3 '.round_trip_ms >= 140 and .round_trip_ms < 170 and .state == "good"'
    has "doctor" "node 2 to node 3: round trip 7" "$(kvctl doctor)"
    expect_soon 0 $'\nkv_peer_round_trip_seconds{peer="3"} 0.1' metrics 1
fi
for name in 'kv_peer_round_trip_seconds{peer="3"} ' 'kv_peer_retransmissions_total{peer="2"}' \
    process_resident_memory_bytes process_virtual_memory_bytes process_open_fds process_max_fds; do
    has "the metrics" $'\n'"$name" "$(metrics 1)"
done

say "snapshots, scans and range deletes work beside writes that span both partitions"
kvbench run -w put --records 40 --rate 50 --seconds 600 --keys-per-command 2 --multi 100 >/dev/null 2>&1 &
writer=$!
await 60 status_is '.groups[2].members[0].commands > 200'
expect 0 kvctl snapshot open
expect 0 sh -c "kvctl export >/dev/null" # it has to wait until the leaders may pause again
expect 0 kvctl scan --prefix user --count-only
expect 0 kvctl delete --prefix key --atomic
kill "$writer"
wait "$writer"

say "a broken link between the two leaders"
keys=("$(key_on 1)" a "$(key_on 2)" b)
cp "$KV_CLUSTER/node-2/links" "$work/links"
echo "3 cut_in cut_out" >>"$KV_CLUSTER/node-2/links"
await 60 link_is 3 2 '.state == "relayed"'
has "the status" "its link to node 3 is down, so messages between groups go through node 1" "$(kvctl status)"
span() {
    local began
    began="$(now_ms)"
    expect 0 kvctl mput "${keys[@]}"
    kept_time "a command on both partitions" $(($(now_ms) - began)) 2000
}
on_time span
expect 0 leaders_are 1,2,3
cp "$work/links" "$KV_CLUSTER/node-2/links"
await 60 link_is 3 2 '.state == "unstable"'

say "a leader whose answers do not reach this client"
echo "clients cut_out" >>"$KV_CLUSTER/node-3/links"
await 60 status_is 'any(.findings[]; .kind == "leader_unreachable" and .node == 3)'
expect 9 kvctl status
has "the status" "partition 2 is led by node 3" "$out"
expect 5 kvctl get "${keys[2]}" --timeout 3s
has "the error" "cannot be reached from here" "$err"
has "the error" "node 3" "$err"
done_
