#!/usr/bin/env bash
# Lua programs reach a new node, and outlast a freeze and a salvage.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
answers() { expect 0 kvctl call '{a}' app.answer --timeout 60s; same "the answer" 42 "$out"; }
load() { kvctl procedures load "$work/app.lua" --timeout 60s "$@"; }
echo 'function answer() return 42 end' >"$work/app.lua"

start --nodes 1 --partitions 1
expect 0 kvctl procedures list
expect 0 load
answers

say "a table of the largest size reaches a new node, and a freeze does not stop a load"
{ cat "$work/app.lua"; head -c $((511 * 1024)) /dev/zero | tr '\0' ' '; } >"$work/large.lua"
expect 0 kvctl freeze '' --yes
expect 0 kvctl procedures load "$work/large.lua" --timeout 60s
expect 8 kvctl procedures load "$work/large.lua" --name second --timeout 60s; has "the remedy" "drop one" "$err"
expect 0 kvctl freeze '' --off
expect 0 kvctl cluster add-node --timeout 60s
await 60 cmp "$KV_CLUSTER"/node-{1,2}/data/PROGRAMS

say "a damaged copy is replaced"
expect 0 kvctl cluster kill 2
truncate -s 100 "$KV_CLUSTER/node-2/data/PROGRAMS"
expect 0 kvctl cluster restart 2 --timeout 60s
await 60 cmp "$KV_CLUSTER"/node-{1,2}/data/PROGRAMS

say "a salvage keeps what is in the checkpoint, and what is only in the log"
expect 0 kvctl checkpoint
expect 0 kvctl procedures drop large
expect 0 load --name later
expect 0 kvctl cluster stop
expect 0 kvctl salvage "$work/salvaged" "$KV_CLUSTER"/node-*/data </dev/null
expect 0 kvctl cluster destroy
expect 1 test -e "$KV_CLUSTER/node-1"
expect 0 kvctl restore "$work/salvaged" --dir "$KV_CLUSTER" --nodes 1 --timeout 60s
answers
same "the programs" "app later" "$(kvctl procedures list -o json | jq -r '.programs[].name' | xargs)"

say "a salvage ends a call that was running, and keeps the commands behind it"
expect 0 kvctl partition add --yes --timeout 60s
echo 'function loop() kv.put("k", 1) while true do end end' >>"$work/app.lua"
expect 0 load
for partition in 1 2; do expect 0 kvctl move --tag "{t$partition}" --to $partition --timeout 60s; done
node="$(cat "$KV_CLUSTER/node-1/pid")"
answers
expect 0 pkill -STOP -P "$node" kvd-lua # The next call takes this process, and stays in it.
expect 6 kvctl call '{t1}' app.loop --wait 1ms --timeout 500ms # A call that may wait runs from the log.
expect 6 kvctl mput '{t1}k' new '{t2}k' new --timeout 500ms
expect 0 kvctl cluster kill 1
expect 0 kvctl salvage "$work/in-call" "$KV_CLUSTER/node-1/data" </dev/null
expect 0 kvctl cluster destroy
expect 0 kvctl restore "$work/in-call" --dir "$KV_CLUSTER" --nodes 1 --timeout 60s
same "the keys" "new new" "$(kvctl get '{t1}k' --timeout 60s) $(kvctl get '{t2}k' --timeout 60s)"
done_
