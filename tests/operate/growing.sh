#!/usr/bin/env bash
# The guide's page on growing a cluster works as it is written, and no command starts the planner.
. "$(dirname "$0")/../system/lib.sh"
. "$(dirname "$0")/manual.sh"

# spans OPERATOR SHARE
spans() { kvctl rebalance status -o json | jq -e ".rate > 0 and .spanning_share $1 $2" >/dev/null; }

# shellcheck disable=SC2119 # no options: the default cluster
start
manual growing-nodes
manual growing-partitions
same "partitions that serve" 4 "$(kvctl partition list | grep -c serving)"

say "the share of spanning commands falls by itself"
eval "$(manual_block run growing-load | grep '^kvbench')" >"$work/load"
load=$!
await 20 spans '>' 0.9
await 120 spans '<' 0.2
wait "$load"
same "kvbench, which checks every answer" 0 $?
done_
