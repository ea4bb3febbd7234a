#!/usr/bin/env bash
# One partition with a million keys grows to three on the same nodes, while clients read and write.
. "$(dirname "$0")/../system/lib.sh"

records=(--records "${KV_RECORDS:-1000000}" --value-bytes 100)
keys_are_even() {
    status_is "[.groups[1:][] | .members[0].keys] | length == 3 and min > 0.3 * add and add == ${records[1]}"
}

# work: kvbench verifies every value that it reads.
work() {
    while [ -e "$work/busy" ]; do
        kvbench run -w a "${records[@]}" --no-load --clients 16 --warmup 0 --seconds 5 --timeout 60s -o json \
            >>"$work/runs" || return
    done
}

start --nodes 3 --partitions 1
expect 0 kvbench run -w a "${records[@]}" --clients 256 --load-only --timeout 60s
touch "$work/busy"
work &
worker=$!
await 60 test -s "$work/runs"

began=$SECONDS
expect 0 kvctl partition add --partitions 3 --yes --timeout 1h
echo "  grown in $((SECONDS - began)) s"
rm "$work/busy"
expect 0 wait "$worker"
jq -rs '"  commands a second: \(map(.run.throughput | round))"' "$work/runs"
same "failed commands" 0 "$(jq -s 'map(.run.failed) | add' "$work/runs")"
await 120 keys_are_even
done_
