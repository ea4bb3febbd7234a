#!/usr/bin/env bash
# The number of workers is each node's own, from its command line or from an operator, at any time; commands go on and members agree.
. "$(dirname "$0")/lib.sh"

workers() { kvctl workers "$@" --timeout 30s; }

# numbers: "node:workers:automatic" of all nodes.
numbers() { workers -o json | jq -r '[.nodes[] | "\(.node):\(.workers):\(.workers_automatic)"] | join(" ")'; }

say "from the command line"
export KVD_OPTIONS="--workers 3"
start --nodes 3 --partitions 2
unset KVD_OPTIONS
same "all nodes have what they were told" "1:3:false 2:3:false 3:3:false" "$(numbers)"
expect 2 kvd --dev --workers 65
expect 2 kvd --dev --workers some

say "from an operator, on one node and on all"
expect 0 workers 1 2
has "the table" "fixed" "$out"
same "one has changed" "1:3:false 2:1:false 3:3:false" "$(numbers)"
expect 0 workers auto 1
expect 0 workers 0 2
expect 0 workers 0 3
same "auto and 0 are automatic" "true true true" \
    "$(workers -o json | jq -r '[.nodes[].workers_automatic] | join(" ")')"
expect 2 workers 65
expect 2 workers 1 nobody

say "while commands go on"
for i in $(seq 1 30); do echo "{\"op\":\"incr\",\"key\":\"n$((i % 5))\",\"by\":1}"; done >"$work/commands"
for workers in 1 8 64 0 auto; do
    kvctl pipe <"$work/commands" >"$work/answers" 2>&1 &
    pipe=$!
    expect 0 workers "$workers"
    wait "$pipe"
    same "commands while there are $workers workers: $(head -c 300 "$work/answers")" 0 $?
done
expect 0 kvctl get n0
same "every increment counts once" 30 "$out"
await 30 kvctl status

say "the limit holds for procedures, and the status describes their batches"
use_procedures unruly
calls() { for tag in "$@"; do for _ in {1..8}; do
    echo "{\"op\":\"call\",\"tag\":\"{$tag}\",\"procedure\":\"idle\",\"argument\":\"40\"}"
done; done; }
expect 0 workers 1
began_ms="$(date +%s%3N)"
expect 0 kvctl pipe --no-ordered --timeout 60s < <(calls a a a a)
same "32 calls of 40 ms run one at a time" 1 $(($(date +%s%3N) - began_ms >= 32 * 40))
expect 0 kvctl pipe --no-ordered --timeout 60s < <(calls a b c d)
same "batches that have waited for the thread" true \
    "$(workers -o json | jq '[.nodes[] | .jobs > 0 and .jobs_wait_us >= 40000 and .jobs_work_us >= 40000] | any')"
expect 0 workers 3
expect 0 kvctl pipe --no-ordered --timeout 60s < <(calls a b c d)
same "the calls of one tag" 16 "$(kvctl get '{d}count' --timeout 30s)"
done_
