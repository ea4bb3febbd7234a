#!/usr/bin/env bash
# Unruly Lua procedures end only their own calls: other tags go on, a backup finishes, no node
# restarts, and status names the procedure until it is replaced.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
call() { kvctl call "$@" --timeout 120s; }
load() { kvctl procedures load "$work/app.lua" --timeout 60s; }
is_reported() { { kvctl status || true; } | grep -q 'app.bad keeps meeting a limit'; }
is_not_reported() { kvctl status >"$work/status" && ! grep -q 'meeting a limit' "$work/status"; }
cat >"$work/app.lua" <<'LUA'
function good() kv.put("n", (kv.get("n") or 0) + 1) return kv.get("n") end
function bad(how)
  kv.put("n", "spoilt")
  if how == "loop" then while true do end end
  if how == "memory" then return #("x"):rep(1 << 30) end
  return 1 + bad(how)
end
LUA

say "a node with too little memory for a process says so"
KV_MEMORY_MIB=256 start --nodes 1 --partitions 1
expect 7 load; has "the remedy" "at least 512 MiB" "$err"
expect 0 kvctl cluster destroy

say "endless calls hold up neither another tag nor a backup"
start --nodes 3 --partitions 1
expect 0 load
expect 0 call '{a}' app.good
pids="$(cat "$KV_CLUSTER"/node-*/pid)"
for i in 1 2 3; do
    { call '{a}' app.bad '"loop"' 2>"$work/loop.$i" || true; } &
    callers+=($!)
done
expect 0 call '{b}' app.good
expect 0 kvctl backup "$work/backup" --timeout 120s
wait "${callers[@]}"
for i in 1 2 3; do has "the error" "app.lua:4: a call may use at most 1 s" "$(cat "$work/loop.$i")"; done

say "status names the procedure"
for i in 1 2 3; do
    expect 8 call '{a}' app.bad '"memory"'; has "the error" "app.lua:5: a call may use at most 64 MiB" "$err"
done
await 60 is_reported
expect 8 call '{a}' app.bad '"recursion"'; has "the error" "app.lua:" "$err"

say "nothing has changed, and a new version ends the problem"
expect 0 call '{a}' app.good; same "the count" 2 "$out"
same "the nodes' processes" "$pids" "$(cat "$KV_CLUSTER"/node-*/pid)"
echo 'function bad() end' >>"$work/app.lua"
expect 0 load
await 60 is_not_reported
done_
