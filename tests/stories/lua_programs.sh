#!/usr/bin/env bash
# An admin loads, replaces and drops Lua programs. They reach every node, and outlast restarts and a
# restore. [LP5 to LP8]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
KV_BIN="$(realpath "$KV_BIN")" PATH="$KV_BIN:$PATH"
cd "$work" || exit 1
as_ann() { kvctl --identity "$KV_CLUSTER/keys/user-ann.pem" "$@"; }
write_version() { printf 'function version() return %s end\nfunction set(n) kv.put("n", n) end\n' "$1" >app.lua; }
runs_version() { expect 0 kvctl call '{a}' app.version --timeout 60s; same "the version" "$1" "$out"; }
copies() { find "$KV_CLUSTER" -name PROGRAMS | wc -l; }

# The oracle is at node 1 and the partition at node 2, so the table has to travel.
start_without_tags --secure --nodes 2 --partitions 1 --replicas 1
expect 0 kvctl user add ann --role writer
expect 0 kvctl keygen user ann

say "a refused file changes nothing"
printf 'function fine() end\nfunction broken(\n' >faulty.lua
expect 4 kvctl procedures load faulty.lua --timeout 60s; has "the place" "faulty.lua:3" "$err"
: >empty.lua
expect 4 kvctl procedures load empty.lua; has "the reason" "is empty" "$err"
expect 8 kvctl procedures load /dev/zero; has "the limit" "512 KiB" "$err"
expect 2 kvctl procedures load "my app.lua"; has "the remedy" "--name" "$err"
expect 1 kvctl procedures load missing.lua; has "the reason" "cannot read missing.lua" "$err"
same "hash tags" false "$(kvctl procedures list -o json | jq .tags)"
same "copies of the table" 0 "$(copies)"

say "after a load, every node has the new version"
for version in 1 2; do
    write_version $version
    expect 0 kvctl procedures load app.lua --timeout 60s; has "its procedures" "set version" "$out"
    runs_version $version
done
same "copies of the table" 2 "$(copies)"
expect 4 kvctl procedures load - --name app --timeout 60s <faulty.lua
runs_version 2
expect 0 cmp app.lua <(kvctl procedures show app)
expect 3 kvctl procedures show other

say "only admins manage programs, but any writer may try them"
expect 7 as_ann procedures load app.lua
expect 7 as_ann procedures show app
expect 7 as_ann procedures drop app
expect 0 as_ann procedures list; has "the list" "app" "$out"
expect 0 as_ann call '{a}' app.set 5 --try --timeout 60s
expect 3 kvctl get '{a}n'
hash="$(kvctl procedures list -o json | jq -r '.programs[0].hash')"
expect 0 kvctl audit; has "the audit" "procedures load app: $hash" "$out"

say "no name is both C's and Lua's, and a try never runs C"
make_procedures made/app.old.so ''
make_procedures 'made/add?.so' ''
install -D made/app.old.so "$KV_CLUSTER/procedures/dotted.so"
install -D 'made/add?.so' "$KV_CLUSTER/procedures/asking.so"
expect 4 kvctl procedures use dotted; has "the clash" "would hide the procedure 'app.old'" "$err"
install -D 'made/add?.so' "$KV_CLUSTER/procedures/app.so"
expect 4 kvctl procedures use app; has "the clash" "a Lua program has the name 'app'" "$err"
expect 0 kvctl procedures use asking
expect 3 kvctl call '{a}' add --try
expect 3 kvctl get '{a}n'
expect 4 kvctl procedures load app.lua --name asking --timeout 60s; has "the clash" "procedures load: the C procedures of asking.so" "$err"
expect 0 kvctl procedures drop app
expect 3 kvctl procedures drop app
expect 0 kvctl procedures use dotted
expect 4 kvctl procedures load app.lua --timeout 60s; has "the clash" "C procedure 'app.old'" "$err"
for file in dotted asking.so; do expect 0 kvctl procedures drop $file; done

say "a node that is down is named, and catches up"
write_version 3
expect 0 kvctl cluster kill 2
expect 0 kvctl procedures load app.lua --timeout 60s; has "the warning" "node 2 has not confirmed" "$err"
expect 0 kvctl cluster restart 2 --timeout 60s
await 60 cmp "$KV_CLUSTER"/node-{1,2}/data/PROGRAMS
runs_version 3

say "a node that cannot save them is named too, because a restart would undo the load"
copy="$KV_CLUSTER/node-2/data/PROGRAMS"
rm "$copy" && mkdir "$copy"
echo "-- changed" >>app.lua
expect 0 kvctl procedures load app.lua --timeout 60s; has "the warning" "node 2 has not confirmed" "$err"
rmdir "$copy"
await 60 cmp "$KV_CLUSTER"/node-{1,2}/data/PROGRAMS

say "a backup has the programs"
expect 0 kvctl backup all.kvb --timeout 60s
expect 0 kvctl cluster destroy
expect 1 test -e "$KV_CLUSTER/node-1"
rm -rf "$KV_CLUSTER" # The identities of its users are left.
expect 0 kvctl restore all.kvb --dir "$KV_CLUSTER" --nodes 2 --replicas 1 --timeout 60s
await 60 cmp "$KV_CLUSTER"/node-{1,2}/data/PROGRAMS
runs_version 3

say "a node that restarts without the oracle still has them"
for node in 1 2; do expect 0 kvctl cluster kill $node; done
kvctl cluster restart 2 --timeout 200ms >/dev/null 2>&1
lists_app() { kvctl procedures list --timeout 2s | grep ^app; }
await 60 lists_app
done_
