#!/usr/bin/env bash
# A worker that has waited for long gets its job, although killed clients fill the budget of results [bft.md, rule 42].
# Tests rules 41 and 42 of bft.md.
source "$(dirname "$0")/lib.sh"
monitored=1
install -D -t code "$KV_BIN/procedures/examples.so"
describe process 3 "security: none" "procedures: code"
deploy
head -c 1000000 /dev/zero | tr '\0' x >job
workers=()

# add_workers COUNT TAG: returns when their calls wait.
add_workers() {
    for _ in $(seq "$1"); do
        kvctl --timeout 120s call "{$2}" take --wait 60s >"$2.job" &
        workers+=($!)
    done
    await 60 figure_is 1 calls_total -eq ${#workers[@]}
}

add_workers 1 0
add_workers 1 1
kill -STOP "${workers[@]}" # a resend would make their sessions young
add_workers 33 killed
{ kill -KILL "${workers[@]:2}" && wait "${workers[@]:2}"; } 2>/dev/null
for _ in "${workers[@]:2}"; do expect 0 ask call --read-files '{killed}' give @job; done

say "the first job exceeds the budget, and the second worker waits through the trim"
for worker in 0 1; do
    expect 0 ask call --read-files "{$worker}" give @job
    kill -CONT "${workers[worker]}"
    wait "${workers[worker]}" || timed_out "worker $worker got no job"
    expect 0 cmp -n 1000000 job $worker.job
done
expect 0 service backup trimmed.kvb
expect 0 test "$(stat -c %s trimmed.kvb)" -lt 20000000
done_
