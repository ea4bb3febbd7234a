#!/usr/bin/env bash
# A backup that holds a write also holds those that were acknowledged before it began, although one
# partition's clock is ahead and its messages are late.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'touch "$work/stop"; finish' EXIT
make_clock
[ -n "$shim" ] || skip "a build with a sanitizer cannot preload a library"

export KV_LEVEL_MAX=33 # From level 34, the others outvote that clock.
start --nodes 3 --replicas 1 --partitions 2
printf '%s delay_us=200000\n' 1 2 3 >"$work/links"
KV_LINK_FAULTS="$work/links" LD_PRELOAD="$shim" expect 0 kvctl cluster restart "$(leader_of 2)" --timeout 60s
expect 0 kvctl create first 0 --on 2 --timeout 30s
mapfile -t later < <(kvctl where later{1..16000} --timeout 30s | awk '$2 == 1 { print $1 }')

# Each acknowledged increment in partition 2 is followed by a new key in partition 1.
increment() {
    coproc kvctl pipe --timeout 60s
    for key in "${later[@]}"; do
        [ ! -e "$work/stop" ] || break
        echo '{"op":"incr","key":"first","by":1}' >&"${COPROC[1]}"
        read -r answer <&"${COPROC[0]}"
        [[ $answer != *'"ok"'* ]] || echo "{\"op\":\"put\",\"key\":\"$key\",\"value\":\"\"}"
        read -r -t 0.01 <&"${COPROC[0]}" # at most a hundred a second
    done
}
increment | kvctl pipe --timeout 60s >"$work/written" &
await 30 test -s "$work/written"
for round in 1 2 3; do
    write_clock $round
    expect 0 kvctl backup "$work/$round.kvb"
done
touch "$work/stop"
wait

for round in 1 2 3; do
    expect 0 kvctl cluster destroy -q
    expect 0 kvctl restore "$work/$round.kvb" --nodes 1 --timeout 60s
    expect 0 kvctl scan --prefix later --count-only --timeout 30s
    keys="$out"
    expect 0 test "$keys" -gt 0
    expect 0 test "$keys" -le "$(kvctl get first --timeout 30s)"
done
done_
