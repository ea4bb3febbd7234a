#!/usr/bin/env bash
# A store that version 0.6 wrote with its new features opens whole: the time of a backup, receipts
# of requests, and a lock request that waits.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
fill() { seq 3000 | sed "s/.*/put $1& &/" | kvctl txn --timeout 30s; }
a_lock_waits() { kvctl locks | grep -i wait; }
contents() { kvctl export --prefix row --timeout 30s | sort; }

# add_once BIN KEY: a gateway of that version increments a counter under an idempotency key.
add_once() {
    "$1/kvgate" --http 127.0.0.1:0 --timeout 30s >"$work/gate" &
    local gate=$!
    await 20 grep http "$work/gate"
    expect 0 curl --noproxy '*' -fsS -H "Idempotency-Key: $2" -H 'Content-Type: application/json' \
        -d '{"ops": [["incr", "counter", 1]]}' "$(sed -n 's/^http //p' "$work/gate")/v1/txn"
    kill "$gate"
    wait "$gate"
    rm "$work/gate"
}

say "nodes of version 0.6 do not list their splits, and kvctl says so"
old start --nodes 1 --partitions 2
await 60 status_is '.level == 22'
expect 0 old kvctl partition split on --timeout 30s
expect 5 kvctl partition split; has "the reason" "older than 0.7" "$err"
expect 0 kvctl partition retire 2 --timeout 120s; has "the note" "do not list their splits" "$err"
expect 0 kvctl cluster destroy
rm -rf "$KV_CLUSTER"

say "version 0.6 writes a checkpoint with a waiting lock request, and a log after it"
old start --nodes 3 --partitions 3
await 60 status_is '.level == 22'
expect 0 old kvctl partition split on --timeout 30s
expect 0 old fill row-a
add_once "$KV_RELEASED/bin" checkpointed
expect 0 old kvctl lock held --ttl 10m --timeout 30s
token="$out"
"$KV_RELEASED/bin/kvctl" lock held --ttl 10m --timeout 300s >"$work/second" &
waiter=$!
await 30 a_lock_waits
expect 0 old kvctl backup "$work/backup"
await 30 status_is '.last_backup_us > 0'
backup_us="$(status_of .last_backup_us)"
expect 0 old kvctl checkpoint --timeout 60s
expect 0 old fill row-b
add_once "$KV_RELEASED/bin" logged
expect 0 old kvctl cluster kill 1 2 3 gate
[ "$failures" = 0 ] || done_

say "this version opens it"
start --kvd "$KV_BIN/kvd" --timeout 60s
await 60 status_is ".level == .nodes[0].level_max and .last_backup_us == $backup_us"
add_once "$KV_BIN" checkpointed
add_once "$KV_BIN" logged
same "requests that were sent again" 2 "$(kvctl get counter --timeout 30s)"
expect 0 kvctl unlock "$token" --timeout 30s
expect 0 wait "$waiter"
expect 0 kvctl put held granted --token "$(cat "$work/second")" --timeout 30s
same "the rows and their sum" "6000 9003000" \
    "$(contents | jq -rs '"\(length) \(map(.value | tonumber) | add)"')"
await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'
done_
