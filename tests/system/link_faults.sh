#!/usr/bin/env bash
# Real nodes whose links are cut, lossy and late: the others go on, status says what is wrong, and nothing is lost or done twice.
. "$(dirname "$0")/lib.sh"
export KV_LINK_FAULTS="$work/faults"
start --partitions 1
lead 1 --to 3

say "nobody hears or reaches the leader"
echo "3 cut_in cut_out" >"$KV_LINK_FAULTS"
is_told() { [[ "$(kvctl status)" == *"degraded"*"node 1 cannot reach node 3"*"disconnected by an injected fault"* ]]; }
await 30 is_told
expect 0 kvctl put a 1 --timeout 20s

say "all links lose and delay"
printf '%s drop_permille=50 delay_us=2000\n' 1 2 3 >"$KV_LINK_FAULTS"
expect 0 kvbench counter --seconds 1 --timeout 20s
rm "$KV_LINK_FAULTS"
await 30 kvctl status
done_
