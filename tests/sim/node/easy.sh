#!/usr/bin/env bash
# easy.sh KVSIM_NODE_PLANTED: each of these checkers finds one planted bug that has a good lead.
set -euo pipefail
status=0
while read -r checker bug; do
    "$1" --all-planted --planted "$bug" --checker "$checker" --first 1 || status=1
done <<'END'
alarm checkpoint_file_sync
client client_stays
clocks h6_trims_by_own_clock
commands split_hint_unversioned
digest mixed_restores
durable ack_before_sync
exit bft_counter_sync
garbage gt33_old_pages_stay
health lone_replica_unseen
history h5_since_unset
linear watch_cuts_value
liveness void_without_leader
locks lw2_waiter_not_kept
minority stale_needs_leader
ordered ow12_from_store
overload expired_is_begun
pipeline ko1_range_escapes
raft bootstrap_again
read read_not_confirmed_again
redis gt7_reads_unguarded
requests gt55_condition_unguarded
scan part_leaves_unnoted
serial no_own_writes
transfer prune_ahead
versions bc5_local_keeps_version
watchers hw1_floor_stays
END
exit "$status"
