#!/usr/bin/env bash
# A call whose Lua process is silent FAILS after 20 s and changes nothing, and later calls work.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
deposit() { kvctl call '{bank}' bank.deposit '{"to":"ann","amount":5}' --timeout 120s; }

start --nodes 1 --partitions 1
node="$(cat "$KV_CLUSTER"/node-1/pid)"
expect 0 kvctl procedures load "$(dirname "$0")/../../docs/examples/bank.lua" --timeout 60s
expect 0 deposit

say "the call fails, and the node ends the stopped process"
expect 0 pgrep -P "$node" -x kvd-lua
stopped="$out"
expect 0 kill -STOP "$stopped"
began_ms="$(now_ms)"
expect 1 deposit
has "the result" FAILED "$err"
has "the reason" "20 s" "$err"
expect 0 test $(($(now_ms) - began_ms)) -ge 20000
await 60 test ! -e "/proc/$stopped"

say "the next call works, and finds no trace of the failed one"
expect 0 deposit; same "the balance" '{"has":10}' "$out"
same "the node's process" "$node" "$(cat "$KV_CLUSTER"/node-1/pid)"
done_
