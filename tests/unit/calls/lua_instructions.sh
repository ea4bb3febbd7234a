#!/usr/bin/env bash
# A transfer of bank.lua stays within its budgets of instructions, in the Lua process and in the node's
# code that serves it. The difference between two runs leaves out the start and the compilation.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../../system/lib.sh"
command -v valgrind >/dev/null || skip "valgrind is not installed"
KV_SOURCE="$(cat "$(dirname "$0")/../../../docs/examples/bank.lua")"
export KV_SOURCE

# With gcc 12 on x86-64, the counts are 81,500 and 8,400. About 51,000 of the first restore and erase the
# interpreter's memory, because Valgrind counts each byte of a long copy as an instruction.
PROCESS_MAX=90000 NODE_MAX=10000
FEW=100 MANY=600

for transfers in $FEW $MANY; do
    mkdir "$work/$transfers"
    KV_TRANSFERS=$transfers expect 0 valgrind --tool=callgrind --trace-children=yes \
        --log-file="$work/log.%p" --callgrind-out-file="$work/$transfers/%p" \
        --toggle-collect=lua_process_maybe_run --toggle-collect=calls_scripts_run "$KV_BIN/lua_transfers"
done

# count TRANSFERS PATTERN: the instructions of the processes whose command matches.
# shellcheck disable=SC2016 # awk expands
count() { grep -l "^cmd: .*$2\$" "$work/$1"/* | xargs -r awk '/^summary:/ { sum += $2 } END { print sum }'; }
# within WHO PATTERN BUDGET
within() {
    local each=$((($(count $MANY "$2") - $(count $FEW "$2")) / (MANY - FEW)))
    say "instructions for a transfer in $1: $each, of at most $3"
    expect 0 test "$each" -gt 1000
    expect 0 test "$each" -le "$3"
}
within "the Lua process" "lua_transfers --.*" $PROCESS_MAX
within "the node" lua_transfers $NODE_MAX
done_
