#!/usr/bin/env bash
# A retired partition is resting only when no key is left on it: neither a placed one, nor the part
# of a bucket that a halted split has brought there.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS="--segment-mib 8 --unsafe-no-sync"

is_at() { [ "$(kvctl where -q "$1")" = "$2" ]; }
partition_is() { kvctl partition list -o json | strict_jq -en "input.result[$1 - 1] | $2"; }
splits() { kvctl partition split -o json | strict_jq -c '[.split, [.buckets[] | .from, .to]]'; }

story_bucket_names 12000 '~' "$(printf '%0440d' 0)" >"$work/names"
low="$(head -n 1 "$work/names")" high="$(tail -n 1 "$work/names")"

# A lock halts the split. False: the last part came first.
halt_split() {
    local end=$((SECONDS + 120))
    start_without_tags --nodes 1 --partitions 2
    jq -Rc '{key: ., value: "1"}' "$work/names" >"$work/rows"
    expect 0 kvctl import "$work/rows" --timeout 60s
    expect 0 kvctl partition split; same "the setting at first" "split: off" "$out"
    expect 6 kvctl partition retire 1 --timeout 1s
    await 120 partition_is 1 '.buckets == 1'
    expect 0 kvctl partition split on
    until is_at "$low" 2 || [ "$SECONDS" -ge "$end" ]; do :; done
    token="$(kvctl lock "$high" --ttl 1h --timeout 60s)"
    is_at "$low" 2 && is_at "$high" 1
}

say "a split is shown"
for _ in 1 2 3 4 5; do
    halt_split && break
    expect 0 kvctl cluster destroy
    rm -rf "$KV_CLUSTER"
done
same "the splits" '["on",[1,2]]' "$(splits)"
expect 0 kvctl partition list; has "the list" "kvctl partition split" "$err"

say "its target does not rest, although the map wants the bucket to stay where it began"
expect 0 kvctl partition add --timeout 120s
expect 6 kvctl partition retire 2 --timeout 1s
await 120 partition_is 2 '.buckets == 0'
expect 6 kvctl partition retire 2 --timeout 5s; has "the reason" "a split must finish" "$err"
expect 0 partition_is 2 '.state == "draining" and .keys > 0'
expect 0 kvctl partition split off
same "the splits" '["off",[1,2]]' "$(splits)"
expect 0 kvctl partition split on

say "without the lock, the command ends when the keys have left"
expect 0 kvctl unlock "$token" --timeout 60s
expect 0 kvctl partition retire 2 --timeout 120s; has "the state" "partition 2: resting" "$out"
await 30 partition_is 2 '.keys == 0'
same "the splits" '["on",[]]' "$(splits)"

say "a partition with a placed key does not rest"
expect 0 kvctl cluster destroy
rm -rf "$KV_CLUSTER"
start_without_tags --nodes 1 --partitions 2
expect 0 kvctl put placed 1
other=$((3 - $(kvctl where -q placed)))
expect 0 kvctl move placed --to "$other"
token="$(kvctl lock placed --ttl 1h --timeout 60s)"
expect 0 kvctl partition retire "$other" --timeout 120s; has "the state" "draining, 0 buckets" "$out"
expect 0 partition_is "$other" '.state == "draining"'
expect 0 kvctl unlock "$token" --timeout 60s
await 60 partition_is "$other" '.state == "resting"'
done_
