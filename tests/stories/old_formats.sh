#!/usr/bin/env bash
# Checkpoint files that an upgrade leaves in an old format are shown until they have been copied,
# and a copy that a write forces is logged.
# shellcheck source=tests/system/old_files.sh
. "$(dirname "$0")/../system/old_files.sh"
export KVD_OPTIONS=--unsafe-no-sync
value="$(printf '%01500d' 0)"

store() {
    for key in "$@"; do expect 0 kvctl put "$key" "$value" --timeout 30s; done
    expect 0 kvctl checkpoint --timeout 60s
}
formats() { status_of '[.nodes[0].checkpoint_formats[]]'; }
advice() { kvctl doctor -o json --timeout 30s | jq -r '.result[] | select(.check == "formats") | .verdict + ": " + .advice'; }

KV_LEVEL_MAX=49 start_stored backups_0.5
expect 0 kvctl cluster kill gate
store # an empty file would take the rows in fuller pages
store "${long[@]}" "${short[@]}"
same "the formats" "[3,3,3]" "$(formats)"

say "the upgrade says what it leaves undone"
expect 0 kvctl upgrade --timeout 60s; has "its note" "kvctl compact" "$err"
has "the advice" "note: run 'kvctl compact 1'" "$(advice)"

if [ "$(getconf PAGESIZE)" = 4096 ]; then
    say "LMDB refuses to split a page"
    store "${between[@]}"
    same "the formats" "[3,4,3]" "$(formats)"
    same "lines about the copy" 2 "$(grep -c 'group 1: .*\(being copied\|copy has replaced\)' "$KV_CLUSTER/node-1/log")"
fi

say "a compaction ends it"
expect 0 kvctl compact; has "its sizes" " KiB" "$out"
same "the formats" "[4,4,4]" "$(formats)"
same "the advice" "" "$(advice)"
expect 0 kvctl upgrade; same "its note" "" "$err"
done_
