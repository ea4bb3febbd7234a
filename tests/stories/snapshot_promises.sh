#!/usr/bin/env bash
# Snapshots and transactions beside empty ranges, expiry and a stopped node.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
ctl() { kvctl --timeout 30s "$@"; }
lines() { printf '%s\n' "$@"; }
keys() { ctl scan --prefix log | cut -f1 | xargs; }
has_metric() { curl --noproxy '*' -s "$monitor/metrics" | grep -x "$1"; }

start --nodes 1 --partitions 3
node="$(status_of '.nodes[0].endpoint')" monitor="$(status_of '.nodes[0].monitor')"

say "no snapshot has an expired key and its successor, and a read keeps all partitions' parts alive"
story_snapshot_reader "$node" touch &
toucher=$!
expect 0 story_snapshot_reader "$node" expiry
expect 0 story_snapshot_reader "$node" storm
expect 0 wait $toucher

say "an empty range changes no other range of its transaction"
expect 0 ctl mput log1 1 log4 4 log7 7
expect 0 ctl begin < <(lines 'delete-range log0 log5' 'delete-range log5 log3' commit)
same "the keys that are left" log7 "$(keys)"
expect 0 ctl begin < <(lines 'count log5 log3' 'scan log5 log5' commit)
same "an empty range alone" "0 OK" "$(xargs <<<"$out")"
with_phantom() {
    : >"$work/read"
    # shellcheck disable=SC2094 # it waits for that output
    {
        lines 'scan log0 log5' 'scan log5 log3' 'count log8 log9'
        await 30 test -s "$work/read" && ctl put log4 4 >/dev/null
        lines 'put other 1' commit
    } | ctl begin >"$work/read"
}
expect 4 with_phantom

say "a range delete without bounds is refused, and delete-all deletes all keys"
expect 0 ctl put log1 1
expect 2 ctl txn <<<'delete-range "" ""'
has "the advice" "write delete-all" "$err"
expect 2 ctl begin < <(lines 'delete-range "" ""' commit)
expect 1 ctl pipe <<<'{"op":"txn","ops":[["delete-range","",""]]}'
expect 2 ctl txn <<<'delete-all log'
expect 1 ctl pipe <<<'{"op":"txn","ops":[["delete-all","log"]]}'
expect 0 ctl get log1
for command in txn begin pipe; do
    expect 0 ctl put log1 1
    case $command in
        txn) expect 0 ctl txn -q <<<'delete-all' ;;
        begin) expect 0 ctl begin < <(lines 'delete-all' commit) ;;
        pipe) expect 0 ctl pipe <<<'{"op":"txn","ops":[["delete-all"]]}' ;;
    esac
    same "the keys after $command" "" "$(keys)"
done
expect 0 ctl txn < <(lines 'delete-range log ""' 'put log4 4')

say "cursors page through the longest keys"
expect 0 story_snapshot_reader "$node" pages

say "the metrics count snapshots, and those of a moved replica or a stopped node are too old"
at="$(ctl snapshot open)"
await 30 has_metric 'kv_group_snapshots{group="2"} [1-9]'
expect 0 ctl put log4 changed
await 30 has_metric 'kv_group_snapshot_bytes{group="[123]"} [1-9][0-9]*'
expect 0 ctl cluster add-node
expect 0 kvctl node even --timeout 60s # each node has two groups then, so at least one partition
expect_soon 8 SNAPSHOT_TOO_OLD kvctl scan --at "$at" --timeout 500ms
[ "${KV_TRANSPORT:-}" != zeromq ] || done_ # libzmq does not tell that a connection is refused
at="$(ctl snapshot open)"
expect 0 kvctl cluster kill 2
expect_soon 8 SNAPSHOT_TOO_OLD kvctl get absent --at "$at" --timeout 500ms
expect_soon 8 SNAPSHOT_TOO_OLD kvctl scan --at "$at" --timeout 500ms
done_
