#!/usr/bin/env bash
# Commands of 16,384 keys and 32 ranges, beside moves, locks and a restart.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync
ctl() { kvctl --timeout 60s "$@"; }
puts() { seq "$1" | sed 's/.*/put k& &/' | ctl txn >/dev/null; }
# Each spares the reserved keys, and so is two ranges.
open_ranges() { seq "$1" | sed "s/.*/delete-range '' b&/" | ctl txn; }

start --nodes 1 --partitions 3
node="$(status_of '.nodes[0].endpoint')"
mapfile -t keys < <(seq -f 'k%g' 16385)

say "a command has 16,384 keys, and 16 range deletes spare the reserved keys"
expect 0 puts 16384
expect 8 ctl mget "${keys[@]}"
expect 0 ctl put a 1
expect 0 open_ranges 16
same "one row for each range" 16 "$(grep -c '[0-9]' <<<"$out")"
expect 3 ctl get a
expect 0 story_large_commands "$node" 16384

say "a restart replays them"
expect 0 ctl cluster stop
expect 0 ctl cluster start
expect 0 ctl mget "${keys[@]:0:16384}"
same "the keys" 16384 "$(grep -c . <<<"$out")"
done_
