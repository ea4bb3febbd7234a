#!/usr/bin/env bash
# A procedure that ends its node is named in the log; one with a name of libc is not confused with it.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
alarms_expected=1
ulimit -c 0
export KV_UNRULY_LOAD="$work/fail-on-load"
log="$KV_CLUSTER/node-1/log"

start --nodes 1 --partitions 1
use_procedures unruly

if ! ldd "$KV_BIN/kvd" | grep -q 'san\.so' && ! grep -q __sanitizer "$KV_BIN/kvd"; then
    say "a file's own functions and data come before those of libc"
    use_procedures clashing
    expect 0 kvctl call '{a}' revoke
    same "revoke" "own data" "$out"
    expect 0 kvctl call '{a}' advance 41
    same "advance" 42 "$out"
fi

say "the log names file, procedure, tag and cause, also from inside another procedure"
for way in null:SIGSEGV stack:SIGSEGV abort:SIGABRT exit:'a call of exit'; do
    kvctl call '{bad}' nest "fail ${way%:*}" --timeout 60s 2>/dev/null &
    await 60 grep "procedure 'fail' of file unruly.so .* on tag {bad} crashed this node with ${way#*:}" "$log"
    kill $!
    expect 0 kvctl cluster destroy -q
    start --nodes 1 --partitions 1
    use_procedures unruly
done

say "a file that fails as it is loaded is named too, and the node goes on"
touch "$KV_UNRULY_LOAD"
{ cat "$KV_BIN/procedures/unruly.so" && echo "another file"; } >"$work/early.so"
mv "$work/early.so" "$KV_CLUSTER/procedures/"
await 60 grep "the procedure file early.so .* loading it ends the process (signal 6)" "$log"
await 60 kvctl put plain 1
done_
