#!/usr/bin/env bash
# upgrade_calls.sh VERSION: nodes go from that release to this one, back, and forward again, and then
# the level rises. All the time the clients of both versions call procedures that were built for that
# release, and each call runs once.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"

held=49
declare -A bins=([old]="$KV_RELEASED/bin" [new]="$KV_BIN")
trap 'touch "$work/stop"; jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

# caller VERSION PROCEDURE: its tag has the procedure's name. 'slow' computes for 2 ms.
caller() {
    local line="{\"op\":\"call\",\"tag\":\"{$2}\",\"procedure\":\"$2\",\"argument\":\"2\"}"
    local unordered=()
    [ "$1" = old ] || unordered=(--no-ordered)
    until [ -e "$work/stop" ]; do
        "${bins[$1]}/kvctl" pipe "${unordered[@]}" --timeout 120s < <(yes "$line" | head -n 20)
    done >"$work/$2.$1"
}
answered() { wc -l <"$work/$1"; }
has_more() { [ "$(answered "$1")" -gt "$2" ]; }
all_callers_go_on() {
    local file
    for file in {count,slow}.{old,new}; do await 120 has_more "$file" "$(answered "$file")"; done
}

# restart NODE VERSION
restart() {
    expect 0 kvctl checkpoint "$1" --timeout 60s
    expect 0 kvctl cluster restart "$1" --kvd "${bins[$2]}/kvd" --timeout 60s
    await 120 kvctl status
    lead 1 --to "$1" # So each version leads followers of the other.
    all_callers_go_on
}

PATH="${bins[old]}:$PATH" start --nodes 3 --partitions 1
mkdir -p "$KV_CLUSTER/procedures"
expect 0 cc -shared -fPIC -I"$source" -I"$source/partition/calls" "$source/tests/system/unruly.c" -o "$KV_CLUSTER/procedures/unruly.so"
expect 0 "${bins[old]}/kvctl" procedures use unruly

say "a file of this version loads on the release"
cp "$KV_BIN"/procedures/examples{,_ttl}.so "$KV_CLUSTER/procedures"
expect 0 "${bins[old]}/kvctl" procedures use examples
expect 0 "${bins[old]}/kvctl" procedures drop examples

touch "$work"/{count,slow}.{old,new}
for version in old new; do
    for procedure in count slow; do caller $version $procedure & done
done
all_callers_go_on

for version in new old new; do
    say "node by node to the $version version"
    for node in 1 2 3; do KV_LEVEL_MAX=$held restart $node $version; done
    await 30 status_is ".level == $held"
done

say "the level rises, and a node replays calls of both levels"
expect 0 kvctl upgrade --timeout 60s
await 20 status_is '.level == .nodes[0].level_max'
all_callers_go_on
expect 0 kvctl cluster kill 1
expect 0 kvctl cluster restart 1 --timeout 60s
await 120 kvctl status
all_callers_go_on

say "each call has run once, on every replica"
touch "$work/stop"
wait
same "failed calls" "" "$(cat "$work"/{count,slow}.* | jq -c 'select(.status != "ok")' | head)"
for procedure in count slow; do
    same "the count of '$procedure'" "$(cat "$work/$procedure".* | wc -l)" "$(kvctl get "{$procedure}count" --timeout 60s)"
done
expect 0 jq -es 'map(.result | tonumber) | sort == [range(1; length + 1)]' "$work"/count.*
await 60 status_is '.groups[1].members | length == 3 and (map(.digest) | unique | length == 1)'
done_
