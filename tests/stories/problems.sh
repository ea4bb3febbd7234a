#!/usr/bin/env bash
# Status, doctor, metrics, /readyz and the status page agree on each problem; advice leaves the status at 0.
. "$(dirname "$0")/../system/lib.sh"
export KV_LINK_FAULTS="$work/faults"

fetch() { curl -s "$(kvctl status -o json | jq -r ".nodes[$1 - 1].monitor")$2"; }
has_metric() { fetch "$1" /metrics | grep "^kv_problem{kind=\"$2\".* 1$"; }
is_ready() { [ "$(fetch "$1" /readyz)" = ok ]; }
# A node reuses its page for half a second.
page_has() { fetch 1 /status.json | jq -e "any(.${2:-problems}[]; contains(\"$1\"))"; }
start --partitions 1

say "a replica that answers clients, but is cut off from the others"
printf '3 cut_in\n' >"$KV_LINK_FAULTS"
await 30 status_is '.degraded and any(.warnings[]; contains("gets no answers from its replica on node 3"))'
printf '3 cut_in cut_out\n' >"$KV_LINK_FAULTS"
await 30 has_metric 3 replica_isolated
await 30 exits 10 kvctl status
await 30 page_has "no contact with a leader"
await 30 is_ready 1
rm "$KV_LINK_FAULTS"
await 30 kvctl status

say "a node that does not sync: on loopback that is advice"
KVD_OPTIONS=--unsafe-no-sync expect 0 kvctl cluster restart 2
expect_soon 0 "node 2: it does not sync" kvctl status --timeout 30s
expect 10 kvctl doctor --timeout 30s
await 30 has_metric 2 'no_sync",severity="advice'
await 30 status_is 'any(.findings[]; .kind == "no_sync" and .severity == "advice")'
await 30 page_has "does not sync" advice
await 30 is_ready 2
expect 0 kvctl cluster restart 2

say "a lock holds one partition add back; the next one adds all the same"
for i in $(seq 8); do expect 0 kvctl lock "held$i" --ttl 10m; done
expect 0 kvctl partition add --timeout 120s; has "why it ends" "lock" "$err"
expect 0 kvctl partition add --timeout 120s; has "the third" "partition 3: serving" "$out"
await 30 kvctl status
done_
