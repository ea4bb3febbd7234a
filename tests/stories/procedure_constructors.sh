#!/usr/bin/env bash
# The rarer things that loading a procedure file can do leave the node serving, and no process
# behind. [Q10]
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
alarms_expected=1
ulimit -c 0
files="$KV_CLUSTER/procedures" log="$KV_CLUSTER/node-1/log"
has_probes() { pgrep -f -- "--probe $work"; }

start --nodes 1 --partitions 1

say "a file that ends only the node does so twice, and then counts as missing"
make_procedures "$files/sly.so" 'if (in_node) abort()'
expect 0 kvctl procedures use sly
kvctl call '{a}' sly --timeout 120s 2>"$work/call" &
caller=$!
is_refused() { # as a service manager would
    grep -qs kvd "/proc/$(head -n 1 "$KV_CLUSTER/node-1/pid" | cut -d ' ' -f 1)/cmdline" || kvctl cluster restart 1 --timeout 200ms
    status_is '[.problems[] | select(contains("has ended this node twice"))] | length == 2'
}
await 120 is_refused
same "crashes" 2 "$(grep -c 'loading the procedure file sly.so .* crashed this node with SIGABRT' "$log")"
expect 0 kvctl put plain 1 --timeout 60s
expect 0 kvctl procedures drop sly
expect 0 kvctl procedures skip '{a}' --yes
expect 1 wait $caller; has "its client" FAILED "$(cat "$work/call")"
await 60 kvctl status

say "a constructor that forks leaves no second node"
make_procedures "$files/forks.so" 'if (fork() == 0 && !in_node) for (;;) pause()'
expect 0 kvctl procedures use forks
expect 0 kvctl call '{a}' forks --timeout 60s; same "the answer" 1 "$out"
await 60 exits 1 has_probes
is_alone() { [ "$(pgrep -cf -- "--dir $KV_CLUSTER")" = 1 ]; }
await 60 is_alone

say "a file in use whose library has gone is reported, and works again when that is back"
make_procedures "$work/lib/libpart.so" ''
make_procedures "$files/whole.so" '' -Wl,--no-as-needed -L"$work/lib" -lpart -Wl,-rpath,"$work/lib"
expect 0 kvctl procedures use whole
expect 0 kvctl cluster kill 1
mv "$work/lib" "$work/away"
kvctl cluster restart 1 --timeout 200ms >/dev/null 2>&1
await 60 status_is '.problems | any(contains("cannot load the procedure file whole") and contains("libpart"))'
mv "$work/away" "$work/lib"
expect 0 kvctl call '{a}' whole --timeout 60s; same "the answer" 2 "$out"
await 60 kvctl status

say "a copy that is deleted before its first use is made again"
make_procedures "$files/late.so" ''
expect 0 kvctl procedures use late
rm "$KV_CLUSTER"/node-1/data/procedures/*.so
expect 0 kvctl call '{a}' late --timeout 60s; same "the answer" 3 "$out"

say "a test ends with its node"
make_procedures "$files/hangs.so" 'for (;;) pause()'
await 60 has_probes
listen="$(kvctl node list -o json | jq -r '.nodes[0].endpoint | ltrimstr("tcp://")')"
expect 0 kvctl cluster kill 1
await 60 exits 1 has_probes

say "and after its time, also if the file loops or stops its process"
make_procedures "$files/loops.so" 'for (;;) {}'
make_procedures "$files/stops.so" 'raise(SIGSTOP)'
kvd --dev --listen "$listen" --dir "$work/dev" --procedures "$files" --procedures-seconds 1 2>"$work/dev.log" &
dev=$!
export KV_ENDPOINTS="$listen"
await 60 kvctl put plain 1
expect 4 kvctl procedures use hangs; has "why" "loading it takes more than 10 s" "$err"
for name in hangs loops stops; do await 60 grep "$name.so .* takes more than 10 s" "$work/dev.log"; done
await 60 exits 1 has_probes
kill $dev
expect 0 wait $dev

say "a service's files are tested in the same way"
make_procedures "$work/exits.so" 'puts("ok"); exit(0)'
expect 65 kvd member --load "$work/exits.so"; has "why" "ends the process" "$out"
expect 0 kvd member --load "$files/forks.so"; same "the verdict" ok "$out"

mkdir "$work/noexec"
if unshare -m mount -t tmpfs -o noexec none "$work/noexec" 2>/dev/null; then
    say "a data directory with noexec is named as the cause"
    rm "$files"/{hangs,loops,stops}.so
    # shellcheck disable=SC2016 # the inner shell expands them
    unshare -m sh -c 'mount -t tmpfs -o noexec none "$0" && exec kvd --dev --listen "$1" --dir "$0/data" --procedures "$2"' \
        "$work/noexec" "$listen" "$files" 2>"$work/dev.log" &
    expect_soon 4 "is mounted with noexec" kvctl procedures use late
fi
unset KV_ENDPOINTS
done_
