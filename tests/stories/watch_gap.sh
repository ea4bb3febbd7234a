#!/usr/bin/env bash
# A gap comes after the older changes of a key that has moved, so that reading again repairs a copy.
# Tests WS3 and WS4 of kv_stream.h.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

events() { jq -r 'if .event == "gap" then "gap" else .value // empty end' | xargs; }

start --nodes 3 --replicas 1 --partitions 2
http="$(sed -n 's/^http //p' "$work/out")"
first="$(leader_of 1)" second="$(leader_of 2)"
expect 0 kvctl mput key 0 last 0
expect 0 kvctl move key last --to 2
expect_soon 5 "ends; --from" kvctl watch --timeout 300ms
from="$(sed -n 's/.*ends; --from //p' <<<"$err")"

say "a key is written, moves, and is written again; then its new partition forgets that"
expect 0 kvctl put key old
expect 0 kvctl move key last --to 1
expect 0 kvctl put key new
expect 0 kvctl checkpoint
expect 0 kvctl cluster kill "$first"
expect 0 kvctl cluster restart "$first"
expect 0 kvctl put last end --timeout 30s
expect 8 kvctl watch --from "$from" --count 2 --timeout 60s -o json
same "events" "old gap" "$(events <<<"$out")"
expect 0 kvctl watch --from "$(jq -r 'select(.event == "ends") | .positions' <<<"$out")" --count 1 --timeout 60s -o json
same "after the gap" end "$(events <<<"$out")"

say "a watch that soon ends still reports the gap"
expect_soon 8 "gap: group 1" kvctl watch nothing --from "$from" --timeout 500ms

say "the gap does not wait long for a paused partition, and is repeated after its older change"
expect 0 kvctl cluster pause "$second"
curl --noproxy '*' -sN "$http/v1/watch?from=$from" >"$work/late" & # It goes on after a gap.
watcher=$!
await 60 grep end "$work/late"
expect 0 kvctl cluster resume "$second"
await 60 awk '/gap/ { gaps++ } END { exit gaps < 2 }' "$work/late"
kill "$watcher"
same "events" "gap end old gap" "$(sed -n 's/^data: //p' "$work/late" | events)"
done_
