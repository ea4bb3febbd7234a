#!/usr/bin/env bash
# A Byzantine service refuses a Lua program, says what to do instead, and goes on serving.
source "$(dirname "$0")/lib.sh"
describe process 3
deploy
expect 7 ask procedures load "$root/docs/examples/bank.lua"
has "the reason" "runs no Lua programs" "$err"
has "the remedy" "write the procedure in C" "$err"
expect 0 ask put greeting hello
done_
