#!/usr/bin/env bash
# A backlog of slow calls waits before it is ordered. Others pass it, the operator sees it, and it
# goes with its caller.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

doctor_says() { [[ "$(kvctl doctor -o json)" =~ $1 ]]; }
has_metric() { [[ "$(curl -fsS "$monitor/metrics")" == *"$1"* ]]; }

# slow_calls COUNT MS
slow_calls() {
    for ((i = 0; i < $1; i++)); do
        echo "{\"op\":\"call\",\"tag\":\"{a}\",\"procedure\":\"slow\",\"argument\":\"$2\"}"
    done >"$work/calls"
}

start --nodes 1 --partitions 1
use_procedures unruly
expect 0 kvctl procedures mode '{a}' order
monitor="$(status_of '.nodes[0].monitor')"

say "a pipeline that is merely deep is served"
slow_calls 100 10
expect 0 kvctl pipe --no-ordered --timeout 60s <"$work/calls"
same "its answers" "100 ok" "$(jq -r .status <<<"$out" | sort | uniq -c | xargs)"

say "a backlog of minutes delays no other call or write, even on its tag"
slow_calls 1000 300
kvctl pipe --no-ordered --timeout 600s <"$work/calls" >"$work/answers" 2>&1 &
flood=$!
await 30 has_metric 'kv_queue_limit{resource="procedures"} 1'
expect 0 kvctl put '{a}key' value --timeout 15s
expect 0 kvctl call '{a}' upgrade --timeout 15s
expect 0 kvctl call '{a}' slow 1 --timeout 15s
await 30 doctor_says "requests have waited for their turn[^\"]*the time that procedure calls take"

say "the backlog goes with its caller"
kill -KILL "$flood"
wait "$flood" 2>/dev/null
if [ "${KV_TRANSPORT:-}" != zeromq ]; then # libzmq does not show that a connection has closed
    await 30 eval '! has_metric "kv_queue_limit{"'
    await 30 eval '! doctor_says "requests have waited"'
fi
done_
