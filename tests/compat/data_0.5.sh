#!/usr/bin/env bash
# A store that version 0.5 wrote with its new features opens whole: a parked node, a withdrawn write,
# and a write that was waiting for a lock while a backup passed it.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
fill() { seq 3000 | sed "s/.*/put $1& &/" | kvctl txn --timeout 30s; }
a_write_waits() { kvctl top --count 1 --interval 50ms -o json | jq -e 'any(.tables.groups[]; .waiting > 0)'; }
contents() { kvctl export --prefix row --timeout 30s | sort; }

say "version 0.5 writes a checkpoint with a waiting command, and a log after it"
old start --nodes 4 --partitions 3
await 60 status_is '.level == 19'
expect 0 old kvctl node shrink 3 --timeout 120s
expect 0 old fill row-a
expect 0 old kvctl lock held --ttl 10m --timeout 30s -o json
token="$(jq -r .token <<<"$out")"
expect 4 old kvctl lock held --timeout 1s
# Unlike 'kvctl mput', which tries again and again, 'kvctl pipe' queues for the lock.
"$KV_RELEASED/bin/kvctl" pipe --timeout 120s >/dev/null \
    <<<'{"op":"mput","pairs":[["held","late"],["a","1"],["b","1"],["c","1"]]}' &
writer=$!
await 30 a_write_waits
expect 0 old kvctl backup "$work/backup"
expect 0 old kvctl checkpoint 1 --timeout 60s
expect 0 old fill row-b
expect 0 old kvctl cluster kill 1 2 3 4 gate
[ "$failures" = 0 ] || done_

say "this version opens it, and raises the level"
start --kvd "$KV_BIN/kvd" --timeout 60s
await 60 status_is '.level == .nodes[0].level_max'
same "node 4" parked "$(kvctl node list -o json | strict_jq -r '.nodes[3].state')"
expect 0 kvctl unlock "$token" --timeout 30s
expect 0 wait "$writer"
same "the waiting write" late "$(kvctl get held --timeout 30s)"
same "the rows and their sum" "6000 9003000" "$(contents | jq -rs '"\(length) \(map(.value | tonumber) | add)"')"
await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'
done_
