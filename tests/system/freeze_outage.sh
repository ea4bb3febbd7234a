#!/usr/bin/env bash
# Beside a stopped partition, a freeze says that it stands, and a tag can still be exported.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

start --nodes 3 --partitions 2 --replicas 1 --tags
stopped="$(leader_of 2)"
same "the nodes of the groups" 3 "$(status_of '[.groups[].leader] | unique | length')"
expect 0 kvctl move --tag '{a}' --to 1 --timeout 60s
expect 0 kvctl move --tag '{b}' --to 2 --timeout 60s
expect 0 kvctl mput '{a}k' 1 '{b}k' 1
expect 0 kvctl put --encoding escape '\x00kvgate\x00D\x01{a}k' 'in database 1'
expect 0 kvctl export --prefix '{a}' "$work/nightly"
whole="$(cat "$work/nightly")"
has "a whole export" "in database 1" "$whole"
expect 0 kvctl cluster kill "$stopped"

say "the export or deletion of a tag needs only its partition, if it may skip the databases"
expect_soon 5 "add --skip-databases" kvctl export --prefix '{a}' --timeout 1s "$work/nightly"
same "the earlier file" "$whole" "$(cat "$work/nightly")"
expect_soon 0 '"key":"{a}k"' kvctl export --prefix '{a}' --skip-databases --timeout 1s
expect 5 kvctl export --prefix '{b}' --timeout 1s
expect_soon 5 "add --skip-databases" kvctl delete --prefix '{a}' --timeout 1s
expect_soon 0 "would delete 1 key" kvctl delete --prefix '{a}' --skip-databases --dry-run --timeout 1s

say "a freeze stands, and the partition follows it when it returns"
expect_soon 5 "the setting stands, but partition 2" kvctl freeze '{' --timeout 1s
expect 7 kvctl put '{a}k' 2
expect 0 kvctl cluster restart "$stopped"
expect 0 kvctl freeze '{' --timeout 60s
expect 7 kvctl put '{b}k' 2
done_
