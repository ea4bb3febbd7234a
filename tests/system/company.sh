#!/usr/bin/env bash
# A command over two partitions costs each member one sync and two entries; what waits for company goes alone when none comes.
. "$(dirname "$0")/lib.sh"

counts() { status_of '([.nodes[].log_syncs] | add), .groups[1].members[0].last, .groups[1].members[0].delivered' | xargs; }
settled() { status_is 'all(.groups[]; [.members[] | [.delivered, .digest, .last == .commit]] | unique | length == 1)'; }

# Without a disk to wait for, so that the next command comes in time on a busy machine, too.
KVD_OPTIONS="${KVD_OPTIONS:-} --unsafe-no-sync" start --nodes 3 --partitions 2
for group in 1 2; do lead $group --to $group; done
expect 0 kvbench run -w put -n 1000 --no-load -c 1 -k 2 --multi 100 --operations 2000
await 30 settled
read -r syncs entries commands < <(counts)
echo "  $commands commands, $entries entries, $syncs syncs"
! is_timed || expect 0 test $((10 * entries)) -le $((25 * commands))
! is_timed || expect 0 test "$syncs" -le $((6 * commands))
done_
