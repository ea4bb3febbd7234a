#!/usr/bin/env bash
# An unused procedure file runs no code in a node, whatever loading it does; and a likely mistake in
# a file gets a warning. [Q10]
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
files="$KV_CLUSTER/procedures" log="$KV_CLUSTER/node-1/log"

start --nodes 1 --partitions 1
make_procedures "$files/good.so" "if (in_node) fclose(fopen(\"$work/ran\", \"w\"))"

say "the node serves beside files that crash, exit, fork or hang, and names them"
bad=(aborts exits daemon)
make_procedures "$files/aborts.so" 'abort()'
make_procedures "$files/exits.so" 'puts("ok"); exit(0)'
make_procedures "$files/daemon.so" 'if (fork() != 0) _exit(0)'
make_procedures "$files/sly.so" 'if (in_node) abort()'
if ! grep -q __sanitizer "$KV_BIN/kvd" && ! ldd "$KV_BIN/kvd" | grep -q 'san\.so' &&
    [ -f "$(cc -print-file-name=libasan.so)" ] && ! cc --version | grep -q clang; then
    make_procedures "$files/sanitized.so" '' -fsanitize=address
    bad+=(sanitized)
fi
for name in "${bad[@]}"; do
    await 60 grep "the procedure file $name.so .*cannot be used: loading it ends the process" "$log"
    expect 0 kvctl procedures list
    has "the list" "$name.so cannot be used at node 1: loading it ends the process" "$err"
done
expect 4 kvctl procedures use exits; has "why" "exit status 0" "$err"
expect 0 kvctl procedures list -o json
same "as JSON" "$(printf '%s\n' "${bad[@]}" | sort)" "$(jq -r '.unusable[].name' <<<"$out" | sort)"
make_procedures "$files/hangs.so" 'for (;;) pause()'
expect_soon 0 "hangs.so cannot be used at node 1: the node is still testing" kvctl procedures list
expect 0 kvctl put plain 1 --timeout 60s

say "it also starts beside them, and loads a file only for a call"
expect 0 kvctl cluster kill 1
start
expect 0 kvctl procedures use good
expect 1 test -e "$work/ran"
expect 0 kvctl call '{a}' good --timeout 60s; same "the answer" 1 "$out"
expect 0 test -e "$work/ran"
await 60 kvctl status
same "starts" 2 "$(grep -c 'serves at' "$log")"
rm "$files"/*.so
expect_soon 0 "no longer in the --procedures directory" kvctl procedures list
await 60 exits 1 pgrep -f -- "--probe $KV_CLUSTER"

say "a file whose imports make replicas differ is refused, unless it allows them"
for import in "time(NULL):kv_call_time_us" "rand():kv_call_random" 'getenv("A"):the argument' 'strtok(words[0], ""):_r'; do
    make_procedures "$files/clock.so" "if (count < 0) printf(\"%p\", malloc((long)${import%:*}))" -O2 -DCHECKS_IMPORTS
    expect 4 kvctl procedures use clock
    expect 0 grep "clock.so uses '${import%%(*}', .*${import##*:}.*KV_ALLOW_IMPORTS" <<<"$err"
done
for flags in -O0 -O2 "-O2 -s" "-O2 -Wl,-x" "-O2 -Wl,-x -fvisibility=hidden" "-O2 -Druns=__runs"; do
    for variable in "static int runs" "static char runs = 5" "static long runs"; do
        # shellcheck disable=SC2086 # words are wanted
        make_procedures "$files/clock.so" "$variable; if (count < 0) fprintf(stderr, \"%d\", ++runs)" $flags -DCHECKS_IMPORTS
        expect 4 kvctl procedures use clock
        has "$variable with $flags" "writable static variable" "$err"
    done
done
expect 3 kvctl call '{a}' clock --timeout 60s
make_procedures "$files/clock.so" 'if (count < 0) time(NULL)'
expect 0 kvctl procedures use clock; same "warnings for allowed imports" "" "$err"

say "the other forbidden imports are named, with what to use instead, and the file works"
make_procedures "$files/clock.so" 'if (count < 0) printf("%p", malloc(count))' -O2 -D_FORTIFY_SOURCE=2 -DCHECKS_IMPORTS
expect 0 kvctl procedures use clock
warnings="$err"
for advice in "malloc:kv_call_memory" "printf:fprintf"; do
    expect 0 grep "warning: .*clock.so uses '${advice%:*}', .*use ${advice#*:}" <<<"$warnings"
done
expect 0 kvctl call '{a}' clock --timeout 60s; same "the answer" 2 "$out"
use_procedures examples; same "warnings for the examples" "" "$err"

say "--procedures-check names them too"
listen="$(kvctl node list -o json | jq -r '.nodes[0].endpoint | ltrimstr("tcp://")')"
expect 0 kvctl cluster stop -q
kvd --dev --listen "$listen" --dir "$work/dev" --procedures "$files" --procedures-check 2>"$work/dev.log" &
await 60 grep "clock.so uses 'malloc', .*use kv_call_memory" "$work/dev.log"
done_
