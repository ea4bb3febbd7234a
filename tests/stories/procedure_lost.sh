#!/usr/bin/env bash
# After a restore without the version of a procedure file that was in use, the operator is told
# before any call, and can get out after one. [Q12]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
alarms_expected=1
files="$work/files"
export KVD_PROCEDURES="$files"

start --nodes 3 --partitions 2
make_procedures "$files/add.so" ''
expect 0 kvctl procedures use add
version="$(kvctl procedures list -o json | jq -r '.files[0].hash')"
expect 0 kvctl call '{a}' add --timeout 60s
expect 0 kvctl backup "$work/backup" --timeout 60s
expect 0 kvctl cluster destroy -q
mv "$files/add.so" "$work/lost.so"

say "restore, status, the doctor and the list name the missing version"
expect 0 kvctl restore "$work/backup"; has "the restore" "version $version of the procedure file add.so" "$err"
kvctl cluster start >/dev/null 2>&1
await 60 status_is "[.problems[] | select(contains(\"lacks the procedure file add\") and contains(\"$version\"))] | length == 3"
expect 0 grep "$version" <<<"$(kvctl doctor 2>&1)"
expect 1 exits 0 kvctl doctor
expect 0 kvctl procedures list; has "the list" "missing at 3 nodes" "$out"
make_procedures "$files/add.so" 'getpid()'
expect 0 kvctl procedures list; has "with another version" "missing at 3 nodes" "$out"

say "calls then wait, and the groups keep their leaders"
callers=()
# Each of these is a batch. They come first, because a tag that has long been held admits none.
for key in {c..f}; do
    kvctl call '{a}' add --borrow "{$key}x" --timeout 120s 2>>"$work/calls" &
    callers+=($!)
done
await 60 exits 5 kvctl mget '{'{c..f}'}x' --timeout 300ms # One is lent; any of the calls may be the first.
for tag in a a b; do
    kvctl call "{$tag}" add --timeout 120s 2>>"$work/calls" &
    callers+=($!)
    await 60 grep "waiting for a procedure file.* skip '{$tag}'" "$KV_CLUSTER/node-1/log"
done
expect 0 kvctl mput w 1 x 1 y 1 z 1 --timeout 60s
expect_soon 4 "is still in use" kvctl procedures skip '{a}'

say "after a use of another version, one skip ends all batches of a tag"
expect 0 kvctl procedures use add
home="$(kvctl where '{a}n' -o json | jq '.result[0].partition')"
before="$(status_of "[.groups[$home].members[].commit] | max")"
expect 0 kvctl procedures skip '{a}' --yes -o json
expect 0 jq -e '.batches > 1' <<<"$out"
same "no replica would replay them" true "$(status_of "all(.groups[$home].members[]; .checkpoint > $before)")"
expect 0 kvctl call '{a}' add --timeout 60s
await 60 status_is ".problems | any(contains(\"skip '{b}'\"))"

say "so it does after a drop"
expect 0 kvctl procedures drop add
expect 0 kvctl procedures skip '{b}' --yes
expect 4 kvctl procedures skip '{b}'
for caller in "${callers[@]}"; do wait "$caller"; done
expect 0 grep FAILED "$work/calls"
same "calls that have not been answered" "" "$(grep -v 'FAILED\|waiting' "$work/calls")"
expect 0 kvctl scan --prefix '' --timeout 60s
rows="$out"
expect 0 kvctl backup "$work/again" --timeout 60s
await 60 kvctl status

say "the skipped calls do not run when the lost version turns up"
cp "$work/lost.so" "$files"
await 60 ls "$KV_CLUSTER"/node-{1,2,3}/data/procedures/"$version.so"
for node in 1 2 3; do expect 0 kvctl cluster kill $node; done
start
expect 0 kvctl scan --prefix '' --timeout 60s; same "the rows" "$rows" "$out"
same "alarms since then" "" "$(for node in 1 2 3; do tac "$KV_CLUSTER/node-$node/log" | sed '/serves at/q' | grep ALARM; done)"

say "calls that have run before a restart are skipped only if the operator accepts their loss"
make_procedures "$files/add.so" 'getppid()'
expect 0 kvctl procedures use add
used="$(kvctl procedures list -o json | jq -r '.files[0].hash')"
expect 0 kvctl call '{a}' add --timeout 60s
expect 0 kvctl procedures drop add
for node in 1 2 3; do expect 0 kvctl cluster kill $node; done
rm "$files/add.so" "$KV_CLUSTER"/node-{1,2,3}/data/procedures/"$used.so"
kvctl cluster start --timeout 200ms >/dev/null 2>&1
expect_soon 4 "give --yes to accept the loss" kvctl procedures skip '{a}' </dev/null
expect 0 kvctl procedures skip '{a}' --yes
done_
