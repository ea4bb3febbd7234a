#!/usr/bin/env bash
# With the followers 60 ms from the leader and its client, every packet is copied, but ordered once.
# Tests AT2 of bft.md.
source "$(dirname "$0")/lib.sh"
monitored=1
move_away 2 30
move_away 3 30
describe process 3 "delay: 1s"
deploy

# A stall makes the client resend, so a round may be repeated.
is_ordered_once() {
    local before
    before=$(figure 1 executed_index)
    kvbench run -w put --no-load --clients 1 --operations 30 --timeout 60s >/dev/null || return
    echo "$(($(figure 1 executed_index) - before)) entries for 30 puts"
    figure_is 1 executed_index -lt $((before + 40))
}
await 30 is_ordered_once
cat awaited
done_
