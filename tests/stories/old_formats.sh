#!/usr/bin/env bash
# Checkpoint files that an upgrade leaves in an old format are shown until they have been copied,
# and a copy that a write forces is logged.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync
long="$(printf '%0227d' 0)" value="$(printf '%01500d' 0)"

store() {
    for key in "$@"; do expect 0 kvctl put "$key" "$value" --timeout 30s; done
    expect 0 kvctl checkpoint --timeout 60s
}
formats() { status_of '[.nodes[0].checkpoint_formats[]]'; }
advice() { kvctl doctor -o json --timeout 30s | jq -r '.result[] | select(.check == "formats") | .verdict + ": " + .advice'; }

say "while the level is held, a compaction would not help, so none is advised"
KV_LEVEL_MAX=19 start --nodes 1 --partitions 1
expect 0 kvctl cluster kill gate
store # an empty file would take the rows in fuller pages
store "$long"{100..116} z{a..x}
same "the formats" "[1,1]" "$(formats)"
same "the advice" "" "$(advice)"

say "the upgrade says what it leaves undone"
expect 0 kvctl upgrade --timeout 60s; has "its note" "kvctl compact" "$err"
has "the advice" "note: run 'kvctl compact 1'" "$(advice)"

if [ "$(getconf PAGESIZE)" = 4096 ]; then
    say "LMDB refuses to split a page"
    store "${long}105"000000000{1..3}
    same "the formats" "[3,4]" "$(formats)"
    same "lines about the copy" 2 "$(grep -c 'group 1: .*\(being copied\|copy has replaced\)' "$KV_CLUSTER/node-1/log")"
fi

say "a compaction ends it"
expect 0 kvctl compact; has "its sizes" " KiB" "$out"
same "the formats" "[4,4]" "$(formats)"
same "the advice" "" "$(advice)"
expect 0 kvctl upgrade; same "its note" "" "$err"
done_
