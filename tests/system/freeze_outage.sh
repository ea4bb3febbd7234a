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
expect 0 kvctl export --prefix '{a}' "$work/nightly"
whole="$(cat "$work/nightly")"
has "a whole export" "in database 1" "$whole"
expect 0 kvctl cluster kill "$stopped"

say "the export of a tag needs only its partition"
expect_soon 0 '"key":"{a}k"' kvctl export --prefix '{a}' --timeout 1s
has "the warning" "databases 1 to 15 are left out" "$err"
expect 0 kvctl export --prefix '{a}' --timeout 1s -o json "$work/rows.json"
has "a script can tell" '"lacks_databases":true' "$out"
expect 5 kvctl export --prefix '{b}' --timeout 1s

say "an export with gaps destroys no whole one"
export_tag() { expect_soon 0 '"rows":1' kvctl export --prefix '{a}' --timeout 1s -o json "$@"; }
same "kept files" "" "$(find "$work" -name '*.kept-*')"
export_tag "$work/nightly"
has "the warning" "kept as $(realpath "$work")/nightly.kept-1" "$err"
same "the kept file" "$whole" "$(cat "$(jq -r .kept <<<"$out")")"
echo "a newer whole one" >"$work/nightly"
ln -s nightly "$work/link"
export_tag "$work/link"
export_tag "$work/nightly"
same "both kept files" "$whole"$'\na newer whole one' "$(cat "$work"/nightly.kept-[12])"
if python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.test", b"")' "$work/rows.json" 2>/dev/null; then
    same "files with gaps do not pile up" 2 "$(find "$work" -name '*.kept-*' | wc -l)"
fi

say "a freeze stands, and the partition follows it when it returns"
expect_soon 5 "the setting stands, but partition 2" kvctl freeze '{' --timeout 1s
expect 7 kvctl put '{a}k' 2
expect 0 kvctl cluster restart "$stopped"
expect 0 kvctl freeze '{' --timeout 60s
expect 7 kvctl put '{b}k' 2
done_
