#!/usr/bin/env bash
# A store that version 0.11 wrote with its new features opens whole: calls that ran ahead, and calls
# that borrowed keys. One store has them in its log, and one in its checkpoint. Version 0.11 also
# restores a backup that has left out a running call.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; kvctl cluster destroy -q --dir "$work/restored"; finish' EXIT

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
ctl() { kvctl --timeout 60s "$@"; }
contents() { ctl scan --limit 10000 "$@"; }
counts() { yes '{"op":"call","tag":"{a}","procedure":"count","argument":"0"}' | head -n 300; }
runs_a_call() { kvctl workers -o json | strict_jq -e "[.nodes[].call_threads_busy] | max > 0"; }

for file in unruly lending; do
    expect 0 cc -shared -fPIC -I"$source/partition/calls" "$source/tests/system/$file.c" -o "$work/$file.so"
done

# use_files: the nodes of either version use the files that were built for 0.11.
use_files() {
    install -D -t "$KV_CLUSTER/procedures" "$work"/{unruly,lending}.so
    for file in unruly lending; do expect 0 old ctl procedures use $file; done
}

for form in log checkpoint; do
    say "version 0.11 writes a $form"
    old start --nodes 3 --partitions 2
    await 60 status_is '.level == 39'
    use_files
    for place in a:1 c:1 b:2; do expect 0 old ctl move --tag "{${place%:*}}" --to "${place#*:}"; done
    expect 0 old ctl pipe < <(counts)
    expect 0 old ctl put '{b}dated' 5 --ttl 1d
    expect 0 old ctl call '{a}' shift '{b}dated {c}near' --borrow '{b}dated' --borrow '{c}near'
    expect 0 old ctl call '{b}' shift '{a}count {b}own' --borrow '{a}count'
    [ $form = log ] || expect 0 old ctl checkpoint
    expect 0 old contents
    written="$out"
    expect 0 old kvctl cluster kill 1 2 3 gate
    [ "$failures" = 0 ] || done_

    say "this version opens it"
    start --kvd "$KV_BIN/kvd" --timeout 60s
    await 60 status_is '.level == .nodes[0].level_max'
    same "the rows" "$written" "$(contents)"
    expect 0 ctl call '{a}' shift '{b}dated {c}near' --borrow '{b}dated' --borrow '{c}near'
    same "the calls of that tag" 2 "$out"
    await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'
    expect 0 kvctl cluster destroy -q
done

say "version 0.11 restores a backup that this version has made beside a running call"
KV_LEVEL_MAX=39 start --nodes 1
use_files
expect 0 ctl call '{a}' idle 0
expect 0 contents
written="$out"
ctl call '{a}' idle 50000 >/dev/null 2>&1 &
await 60 runs_a_call
expect 0 old ctl backup "$work/running.kvb"
expect 0 old kvctl restore "$work/running.kvb" --dir "$work/restored" --nodes 1
same "the rows" "$written" "$(old contents --cluster "$work/restored")"
done_
