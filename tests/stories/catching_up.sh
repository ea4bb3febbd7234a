#!/usr/bin/env bash
# A node that comes back receives what it missed and no more, one snapshot is enough, the kept log
# stays within its bounds, and status is not healthy until the node has caught up.
# Tests KL4 and KL5 of node_keep.h.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KV_LINK_FAULTS="$work/faults" KVD_OPTIONS="--segment-mib 1 --checkpoint-mib 1 --keep-leaders"

fetch() { curl -s --noproxy '*' "$(status_of ".nodes[$1 - 1].monitor")$2"; }
snapshots() { grep -c 'group 1: installed a snapshot' "$KV_CLUSTER/node-3/log"; }
segments() { find "$KV_CLUSTER/node-$1/data/wal" -name '*.seg' | wc -l; }
has_few_segments() { [ "$(segments "$1")" -le "$2" ]; }
# write NAME COUNT: values of 100 kB
write() { for i in $(seq "$2"); do echo "{\"op\":\"put\",\"key\":\"$1$i\",\"value\":\"$value\"}"; done | kvctl pipe --strict --timeout 60s; }
checkpoint() { for node in "$@"; do expect 0 kvctl checkpoint "$node" --timeout 60s; done; }
value="$(head -c 75000 /dev/urandom | base64 -w 0)"

start --nodes 3 --partitions 1
expect 0 write base 120
await 60 kvctl status

say "the others checkpoint and restart, and still send only the missed entries"
expect 0 kvctl cluster kill 3
expect 0 write missed 40
checkpoint 1 2
expect 0 kvctl cluster restart 1 2 --timeout 60s
echo "3 bytes_per_second=200000" >"$KV_LINK_FAULTS"
kvctl cluster restart 3 --timeout 2s >/dev/null 2>&1

say "meanwhile status, doctor, the probe, the page and the metrics say so"
await 60 status_is 'any(.findings[]; .kind == "catching_up" and .node == 3 and .done_bytes > 0 and .left_bytes > 1000000
    and .bytes_per_second > 0)'
expect_soon 11 "MB left" kvctl status
expect_soon 10 "MB left" kvctl doctor
expect_soon 0 "catching up" fetch 3 /readyz
expect_soon 0 "MB left" fetch 1 /status.json
expect_soon 0 'kv_catch_up_left_bytes{peer="3"}' fetch "$(leader_of 1)" /metrics
rm "$KV_LINK_FAULTS"
await 60 kvctl status
same "snapshots" 0 "$(snapshots)"
await 60 status_is '[.groups[1].members[].keys] == [160, 160, 160]'
for node in 1 2; do await 30 has_few_segments "$node" 3; done

say "a log that costs more than a snapshot is given up"
expect 0 kvctl cluster kill 3
for _ in 1 2 3 4 5; do expect 0 write base 100; done
checkpoint 1 2
for node in 1 2; do await 30 has_few_segments "$node" 3; done

say "and none is kept for a replica that needs a snapshot anyway"
expect 0 write base 80
checkpoint 1 2
for node in 1 2; do await 30 has_few_segments "$node" 3; done

say "one snapshot is enough, although checkpoints and a backup fall into it"
echo "3 bytes_per_second=1000000" >"$KV_LINK_FAULTS"
kvctl cluster restart 3 --timeout 2s >/dev/null 2>&1
await 60 grep 'group 1: receiving a snapshot' "$KV_CLUSTER/node-3/log"
expect 0 write during 30
checkpoint 1 2
expect 0 kvctl backup "$work/backup" --timeout 60s
expect 0 kvctl backup check "$work/backup"

say "and the transfer resumes after a restart of the receiver"
expect 0 kvctl cluster kill 3
kvctl cluster restart 3 --timeout 2s >/dev/null 2>&1
await 60 grep -E 'group 1: receiving a snapshot.* [1-9][0-9]* already' "$KV_CLUSTER/node-3/log"
rm "$KV_LINK_FAULTS"
await 60 kvctl status
same "snapshots" 1 "$(snapshots)"
same "snapshots that were begun" 1 "$(grep -c 'group 1: receiving a snapshot.* 0 already' "$KV_CLUSTER/node-3/log")"

say "the kept log yields to --log-mib-max, and no write is refused"
KVD_OPTIONS+=" --log-mib-max 6" expect 0 kvctl cluster restart 1 2 --timeout 60s
await 60 kvctl status
expect 0 kvctl cluster kill 3
for round in 1 2 3 4 5 6; do expect 0 write "more$round." 20; done
for node in 1 2; do await 30 has_few_segments "$node" 6; done

say "without a majority, status says what to do"
expect 0 kvctl cluster kill 2
expect_soon 9 "start the missing nodes" kvctl status

say "after a restart, older entries in the same segment do not count as missed"
expect 0 kvctl cluster destroy
export KVD_OPTIONS="--segment-mib 16 --keep-leaders"
start --nodes 3 --partitions 1
for _ in 1 2 3 4; do expect 0 write base 20; done
await 60 status_is '[.groups[1].members[].applied] | min == max'
expect 0 kvctl cluster kill 3
expect 0 write missed 1
checkpoint 1 2
expect 0 kvctl cluster restart 1 2 --timeout 60s
expect 0 write missed 1
expect 0 kvctl cluster restart 3 --timeout 60s
await 60 kvctl status
same "snapshots" 0 "$(snapshots)"
done_
