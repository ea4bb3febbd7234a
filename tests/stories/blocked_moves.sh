#!/usr/bin/env bash
# A partition retires under slow calls; whatever does hold a move back is named, with the way out.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

is_named() { { kvctl status -o json || true; } | grep -F "$1" | grep -qF "$2"; }
nothing_is_named() { ! is_named "cannot" "move"; }
a_write_waits() { kvctl top --count 1 --interval 50ms -o json | jq -e 'any(.tables.groups[]; .waiting > 0)'; }
buckets_are() { [ "$(kvctl partition list -o json | jq ".result[0].buckets")" = "$1" ]; }
# at_home PARTITION FORMAT: the first key of this form whose home that is.
at_home() {
    local key
    for key in $(seq -f "$2" 100); do
        kvctl put "$key" 1 -q && [ "$(kvctl where -q "$key")" = "$1" ] && echo "$key" && return
    done
}

start --nodes 1 --partitions 2
use_procedures unruly
slow="$(at_home 1 '{slow%g}')" large="$(at_home 1 '{large%g}')"
locked="$(at_home 1 'locked%g')" waiting="$(at_home 1 'waiting%g')"
far="$(at_home 2 'far%g')" placed="$(at_home 2 'placed%g')"
expect 0 kvctl move "$placed" --to 1
long="$(printf '%0400d' 0)"
for part in $(seq 9); do # 3.5 MiB of names
    seq -f "$large$long-$part-%g" 1000 | jq -Rsc '{op: "mput", pairs: (split("\n")[:-1] | map({(.): ""}) | add)}'
done >"$work/large"
expect 0 kvctl pipe --strict <"$work/large"
callers=()
for _ in 1 2 3; do
    while [ ! -e "$work/over" ] && kvctl call "$slow" slow 50 --timeout 60s >/dev/null; do echo; done >>"$work/calls" &
    callers+=($!)
done
await 30 kvctl get "${slow}count"

say "a tag with too many keys stays and is named; one with slow calls moves"
kvctl partition retire 1 --timeout 200s 2>"$work/progress" >/dev/null &
retire=$!
await 120 buckets_are 1
await 30 is_named "tag '$large'" "delete some"
await 30 grep -qF "tag '$large'" "$work/progress"
await 30 grep -qF "left to move: 99 % done" "$work/progress"
kill $retire
touch "$work/over"
for caller in "${callers[@]}"; do expect 0 wait "$caller"; done
same "each call ran once" "$(wc -l <"$work/calls")" "$(kvctl get "${slow}count")"
expect 0 kvctl delete --prefix "$large"
await 30 buckets_are 0
await 30 nothing_is_named

say "so is a lock, a command that waits for one elsewhere, and a placed key"
expect 0 kvctl partition add --yes --timeout 200s
for key in "$locked" "$waiting" "$far" "$placed"; do expect 0 kvctl delete "$key"; done
locked="$(at_home 1 'locked%g')" waiting="$(at_home 1 'waiting%g')"
far="$(at_home 2 'far%g')" placed="$(at_home 2 'placed%g')"
expect 0 kvctl move "$placed" --to 1
declare -A tokens
for key in "$locked" "$far" "$placed"; do tokens[$key]="$(kvctl lock "$key" --ttl 1h)"; done
echo "{\"op\":\"mput\",\"pairs\":{\"$waiting\":\"2\",\"$far\":\"2\"}}" | kvctl pipe --timeout 200s >/dev/null &
writer=$!
await 30 a_write_waits
kvctl partition retire 1 --timeout 200s >/dev/null 2>&1 &
# One obstacle is named at a time. Each sentence leads to the lock that is to end.
remove_next() {
    is_named "has locked key '$locked'" "kvctl unlock" && kvctl unlock "${tokens[$locked]}"
    is_named "has locked key '$placed'" "retired partition 1" && kvctl unlock "${tokens[$placed]}"
    is_named "a command on key '$waiting'" "kvctl locks" && kvctl unlock "${tokens[$far]}"
    buckets_are 0 && [ "$(kvctl where -q "$placed")" = 2 ]
}
await 120 remove_next
await 30 nothing_is_named
kvctl unlock -q "${tokens[$far]}" || true # it is still held if the waiting write was no obstacle
expect 0 wait "$writer"
done_
