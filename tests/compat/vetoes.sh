#!/usr/bin/env bash
# vetoes.sh VERSION: partition 2 has nodes of its own. They keep running that release beside newer
# nodes, are upgraded, and then stop. The release's kvctl gets along with the vetoes that follow.
# shellcheck disable=SC2154 # lib.sh and apart.sh set out and the arrays of keys
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=tests/system/apart.sh
. "$(dirname "$0")/../system/apart.sh"

old="$KV_RELEASED/bin"
upgrade() { for node; do KV_LEVEL_MAX=20 expect 0 kvctl cluster restart "$node" --kvd "$KV_BIN/kvd" --timeout 60s; done; }

say "older nodes read the log of a newer leader, and its messages"
PATH="$old:$PATH" start_apart
find_keys
upgrade 1 2
lead 1 --to 1
expect 0 kvctl mput "${one[0]}" mixed "${two[0]}" mixed --timeout 20s
await 60 kvctl status

say "an older client retries a vetoed command, and its watch goes on"
upgrade 3 4 5 6
# Groups are not isolated while the level rises. A write to all of them shows that this is over.
await 60 status_is '.level == .nodes[0].level_max'
expect 0 kvctl mput "${one[0]}" new "${two[0]}" new "${three[0]}" new --timeout 20s
"$old/kvctl" watch key --timeout 120s >"$work/watched" 2>"$work/watching" &
watcher=$!
await 30 grep begins "$work/watching"
expect 0 kvctl cluster pause 4 5 6
"$old/kvctl" mput "${one[0]}" both "${two[0]}" both --timeout 120s >/dev/null &
await 60 status_is 'any(.findings[]; .kind == "group_silent")'
expect 0 "$old/kvctl" put "${one[0]}" mine --timeout 20s
expect 0 kvctl cluster resume 4 5 6
expect 0 wait $!
same "values" "both both" "$(kvctl mget "${one[0]}" "${two[0]}" --timeout 20s | cut -f2 | xargs)"
await 30 grep "${two[0]}.*both" "$work/watched"
kill "$watcher" && wait "$watcher"

say "its withdrawn lock frees a key, and it retries a write of a stuck key"
token="$(kvctl lock "${two[1]}" --ttl 5m)"
expect 4 "$old/kvctl" lock "${two[1]}" "${one[1]}" --timeout 1s
expect 0 "$old/kvctl" put "${one[1]}" free --timeout 8s
hold_keys "${one[0]}" "${two[1]}"
expect 0 kvctl cluster pause 4 5 6
await 60 status_is 'any(.findings[]; tostring | test("stuck keys: 1"))'
"$old/kvctl" mput "${one[0]}" last "${one[1]}" last --timeout 120s >/dev/null &
expect 5 "$old/kvctl" get "${one[0]}" --timeout 1s
expect 0 "$old/kvctl" get "${one[1]}" --timeout 20s
expect 0 kvctl cluster resume 4 5 6
expect 0 kvctl unlock "$token" --timeout 60s
expect 0 wait "$holder" $!

say "a node stays parked when it changes the cluster map"
expect 0 kvctl node shrink 5 --timeout 120s
expect 0 "$old/kvctl" rebalance off
same "node 6" parked "$(kvctl node list -o json | strict_jq -r '.nodes[5].state')"
done_
