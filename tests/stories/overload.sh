#!/usr/bin/env bash
# One user overloads a partition. Another one is served, and the operator sees who causes the load.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

# first_is TABLE FIELD VALUE
first_is() { kvctl top -o json | jq -e --arg value "$3" ".tables.$1[0].$2 == \$value"; }
doctor_says() { [[ "$(kvctl doctor -o json)" =~ $1 ]]; }
metrics() { curl -fsS "$monitor/metrics"; }
has_refused() { metrics | grep -q '^kv_queue_refused_total [1-9]'; }

start --secure --nodes 1 --partitions 1
for user in ann bob; do expect 0 kvctl user add $user --role writer; done
ann="$(kvctl keygen user ann)" bob="$(kvctl keygen user bob)"
monitor="$(kvctl status -o json | jq -r '.nodes[0].monitor')"

say "the gateway's own background work is no hot key"
expect 0 redis-cli -u "redis://$(kvctl cluster status -o json | jq -r .gate.redis)" ping
has_work() { kvctl top -o json >"$work/top" && jq -e '.tables.heavy_users != []' <"$work/top"; }
await 60 has_work
same "its keys among the hot ones" 0 "$(jq -c .tables.heavy_keys <"$work/top" | grep -c kvgate)"

say "a key with half of the work is first, even if it is not the first key of its commands"
# Each `kvctl top` lists the locks, which counts as much work as 80 of these reads.
for i in $(seq 3000); do
    echo "{\"op\":\"mget\",\"keys\":[\"other$i\",\"secret-counter\"]}"
done >"$work/commands"
expect 0 kvctl pipe --identity "$ann" <"$work/commands"
expect 0 first_is heavy_keys key secret-counter
expect 0 first_is heavy_users user ann
expect 0 curl -fsS "$monitor/status.json"
same "mentions on the open monitor" 0 "$( (echo "$out" && metrics) | grep -c secret-counter)"
expect 7 kvctl top --identity "$ann"

say "a flood is refused as not executed, and delays nobody else"
expect 0 kvbench load -n 2000 --value-bytes 1000
echo $'scanproportion=1\nreadproportion=0\nupdateproportion=0\nminscanlength=900' >"$work/scans"
KV_IDENTITY="$bob" kvbench run -P "$work/scans" -n 2000 --value-bytes 1000 --clients 4000 \
    --threads 4 --timeout 1s --seconds 600 >"$work/flood" 2>&1 &
flood=$!
await 60 has_refused
for i in $(seq 20); do expect 0 kvctl put "light$i" value --identity "$ann" --timeout 2s; done
await 60 doctor_says "requests have waited for their turn[^\"]*user bob has"
expect 0 first_is heavy_users user bob
kill "$flood"
wait "$flood" || true
await 60 eval '! doctor_says "requests have waited"'
expect 0 status_is '.groups[1].term == 1'
done_
