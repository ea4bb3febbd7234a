#!/usr/bin/env bash
# A backup that holds a write also holds those that were acknowledged before it began, although one
# partition's clock is ahead and its messages are late.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'touch "$work/stop"; finish' EXIT
make_clock
[ -n "$shim" ] || skip "a build with a sanitizer cannot preload a library"

# A write's id is the timestamp of the increment before it. A new client cannot be used to look,
# because it would carry the clock to the other partition.
is_ahead() { head -n -1 "$work/written" | strict_jq -en 'any(inputs; (.id | tonumber) > (.timestamp | tonumber))'; }

# Each acknowledged increment in partition 2 is followed by a new key in partition 1.
increment() {
    coproc kvctl pipe --timeout 60s
    for key in "${later[@]}"; do
        [ ! -e "$work/stop" ] || break
        echo '{"op":"incr","key":"first","by":1}' >&"${COPROC[1]}"
        read -r answer <&"${COPROC[0]}"
        [[ ! $answer =~ \"ok\".*\"timestamp\":(\"[0-9]+) ]] ||
            echo "{\"op\":\"put\",\"id\":${BASH_REMATCH[1]}\",\"key\":\"$key\",\"value\":\"\"}"
        read -r -t 0.01 <&"${COPROC[0]}" # at most a hundred a second
    done
}

# The others outvote that clock, but allow it a quarter of a second. Partition 1 follows it after the
# first backup, so each round needs a new cluster.
for round in 1 2 3; do
    write_clock 0
    rm -f "$work"/{stop,written}
    start --nodes 3 --replicas 1 --partitions 2
    printf '%s delay_us=200000\n' 1 2 3 >"$work/links"
    KV_LINK_FAULTS="$work/links" LD_PRELOAD="$shim" expect 0 kvctl cluster restart "$(leader_of 2)" --timeout 60s
    expect 0 kvctl create first 0 --on 2 --timeout 30s
    mapfile -t later < <(kvctl where later{1..16000} --timeout 30s | awk '$2 == 1 { print $1 }')
    increment | kvctl pipe --timeout 60s >"$work/written" &
    await 30 test -s "$work/written"
    write_clock 1
    await 60 is_ahead
    expect 0 kvctl backup "$work/$round.kvb"
    touch "$work/stop"
    wait
    check_alarms

    expect 0 kvctl cluster destroy -q
    expect 0 kvctl restore "$work/$round.kvb" --nodes 1 --timeout 60s
    expect 0 kvctl scan --prefix later --count-only --timeout 30s
    keys="$out"
    expect 0 test "$keys" -gt 0
    expect 0 test "$keys" -le "$(kvctl get first --timeout 30s)"
    expect 0 kvctl cluster destroy -q
done
done_
