#!/usr/bin/env bash
# A backup keeps its snapshots as long as its client lives. One that fails is repeated, and then
# names the cause.
. "$(dirname "$0")/lib.sh"

# block NAME: starts a backup into a pipe, and returns when it has begun to write. Sets pid and pipe.
block() {
    mkfifo "$work/$1.pipe"
    kvctl backup "$work/$1.pipe" "${@:2}" 2>"$work/$1.err" &
    pid=$!
    exec {pipe}<"$work/$1.pipe"
}
node_of() { status_of ".groups[$1].members[0].node"; }
attempts() { echo $(($(grep -c "trying again" <<<"$1") + 1)); }

export KVD_OPTIONS="--backup-seconds 6 --segment-mib 4"
start --nodes 3 --replicas 1 --partitions 2
expect 0 kvbench run -w put -n 2000 --value-bytes 1000 --load-only
first="$(node_of 1)" second="$(node_of 2)"

say "a blocked backup outlasts another backup, and the lease of a later client that has died"
block slow
slow=$pid slow_pipe=$pipe
expect 0 kvctl backup "$work/between"
block dead
kill -9 "$pid"
wait "$pid" 2>/dev/null
await 60 grep "group 2: deleted the backup snapshot" "$KV_CLUSTER/node-$second/log"
await 30 holds_snapshots 3
cat <&"$slow_pipe" >"$work/slow"
expect 0 wait "$slow"
expect 0 kvctl backup check "$work/slow"
await 30 holds_snapshots 0

say "a backup is not repeated once it has written to a pipe"
block cut --timeout 4s
expect 0 kvctl cluster restart "$second" --timeout 60s
cat <&"$pipe" >/dev/null
expect 5 wait "$pid"
has "the advice" "group 2; discard the incomplete output" "$(cat "$work/cut.err")"
same "attempts" 1 "$(attempts "$(cat "$work/cut.err")")"

say "a snapshot that cannot be written is tried three times"
obstacle="$KV_CLUSTER/node-$first/data/state/1.backup"
mkdir "$obstacle"
expect 5 kvctl backup "$work/never"
has "the cause" "group 1 could not take its snapshot on node $first: " "$err"
same "attempts" 3 "$(attempts "$err")"
rmdir "$obstacle"
await 30 holds_snapshots 0

say "the group that is down is named, and not the last one"
expect 0 kvctl cluster kill "$first"
expect_soon 5 "group 1 is not ready for a backup: it has no leader" kvctl backup "$work/never" --timeout 1s
expect 0 kvctl cluster destroy

say "a snapshot outlasts its replica"
start --nodes 1 --partitions 2
expect 0 kvbench run -w put -n 240 --value-bytes 100000 --load-only --timeout 30s # beyond the read-ahead
for _ in 2 3; do expect 0 kvctl cluster add-node --timeout 60s; done
block moved
expect 0 kvctl node even --replicas 1 --timeout 60s
await 60 grep "group [12]: removed the replica" "$KV_CLUSTER/node-1/log"
expect 0 kvctl backup check - <&"$pipe"
expect 0 wait "$pid"
done_
