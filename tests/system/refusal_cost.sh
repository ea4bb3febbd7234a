#!/usr/bin/env bash
# Naming the lock that refuses a command takes one question, however many other keys are locked.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

questions() { status_of '.groups[0].members[0].reads'; }

# The node also asks the oracle now and then, so one try may fail.
asks_once() {
    local before reason
    before="$(questions)"
    reason="$(kvctl "$@" 2>&1 || true)"
    [[ "$reason" = *"has been locked"* ]] && [ "$(questions)" = $((before + 1)) ]
}

start --nodes 1
expect 0 kvctl lock job:{1..3000} --ttl 10m
expect 0 kvctl put other/1 value
expect 0 kvctl lock job other/1 --ttl 10m
await 30 asks_once lock job --no-wait
await 30 asks_once lock free{1..40} job --no-wait
printf 'then\ndelete-range other/ other0\n' >"$work/range"
await 30 asks_once txn "$work/range" --no-wait
done_
