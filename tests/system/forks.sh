#!/usr/bin/env bash
# A client works on both sides of a fork, and every write that it acknowledges is stored once.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

start --partitions 2
endpoints="$(status_of '[.nodes[].endpoint] | join(",")')"
for scenario in $(forks); do
    say "${scenario//_/ }"
    expect 0 forks "$endpoints" "$scenario"
done
done_
