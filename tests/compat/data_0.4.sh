#!/usr/bin/env bash
# A store that version 0.4 wrote with its new features opens whole: commands on thousands of keys,
# offers, zones and leader preferences. A write that was waiting for a lock still executes.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--isolation on"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
fill() { seq 3000 | sed "s/.*/put $1& &/" | kvctl txn --timeout 30s; }
a_write_waits() { kvctl top --count 1 --interval 50ms -o json | jq -e 'any(.tables.groups[]; .waiting > 0)'; }
contents() { kvctl export --prefix row --timeout 30s | sort; }

say "version 0.4 writes a checkpoint with a waiting command, and a log after it"
old start --zones a,b,c --partitions 3
await 60 status_is '.level == 15'
expect 0 old kvctl leader prefer b c --timeout 30s
expect 0 old fill row-a
expect 0 old kvctl lock held --ttl 10m --timeout 30s -o json
token="$(jq -r .token <<<"$out")"
old kvctl pipe --timeout 5s <<<'{"op":"mput","pairs":[["held","late"],["a","1"],["b","1"],["c","1"]]}'
await 30 a_write_waits
expect 0 old kvctl checkpoint --timeout 60s
expect 0 old fill row-b
expect 0 old kvctl cluster kill 1 2 3 gate
[ "$failures" = 0 ] || done_

say "this version opens it, and raises the level"
start --kvd "$KV_BIN/kvd" --timeout 60s
await 60 status_is '.level >= 16'
same "the zones" '["a","b","c"]' "$(status_of '[.nodes[].zone]')"
same "the preference" "b c" "$(kvctl leader prefer -o json --timeout 30s | jq -r .preferred)"
expect 0 kvctl unlock "$token" --timeout 30s
same "the waiting write" late "$(kvctl get held --timeout 30s)"
same "the rows and their sum" "6000 9003000" "$(contents | jq -rs '"\(length) \(map(.value | tonumber) | add)"')"
await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'
done_
