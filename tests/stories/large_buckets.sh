#!/usr/bin/env bash
# A partition retires although two of its buckets have more than 3 MiB of names, one of them in a
# single tag. While the other is split, it is used, restarted, backed up and salvaged.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
export KVD_OPTIONS="--segment-mib 8 --unsafe-no-sync"

client() { kvctl --timeout 60s "$@"; }
is_at() { [ "$(kvctl where -q "$1")" = "$2" ]; }
buckets_are() { [ "$(kvctl partition list -o json | jq ".result[0].buckets")" = "$1" ]; }
contents() { kvctl scan --limit 100000 --timeout 60s | cksum; }

long="$(printf '%0440d' 0)"
story_bucket_names 12000 '~' "$long" >"$work/plain"
small="$(story_bucket_names 1 '{' '}')" # a tag of that bucket, below those keys
low="$(head -n 1 "$work/plain")" high="$(tail -n 2 "$work/plain" | head -n 1)"
highest="$(tail -n 1 "$work/plain")"

fill() {
    start_without_tags --nodes 3 --replicas 1 --partitions 2
    use_procedures unruly
    for large in $(seq -f '{large%g}' 100); do is_at "$large" 1 && break; done
    seq -f "$large$long%g" 8000 | cat - "$work/plain" | jq -Rc '{key: ., value: .[-4:]}' >"$work/rows"
    expect 0 kvctl import "$work/rows" --timeout 60s
    expect 0 client call "$small" slow 1
}

# A lock halts the split. False: the last part came first.
halt_split() {
    local end=$((SECONDS + 120))
    expect 0 kvctl partition split on
    until is_at "$low" 2 || [ "$SECONDS" -ge "$end" ]; do :; done
    token="$(kvctl lock "$highest" --ttl 1h --timeout 60s)"
    is_at "$low" 2 && is_at "$high" 1
}

say "the buckets stay, and the message says what to do"
for _ in 1 2 3; do
    fill
    kvctl partition retire 1 --timeout 280s 2>"$work/progress" >/dev/null &
    retire=$!
    await 120 buckets_are 2
    await 30 grep -qF "run 'kvctl partition split on'" "$work/progress"
    has "the status" "run 'kvctl partition split on'" "$(kvctl status)"
    kill $retire
    tag_token="$(kvctl lock "$large" --ttl 1h --timeout 60s)"
    halt_split && break
    expect 0 kvctl cluster destroy
    rm -rf "$KV_CLUSTER"
done

say "the tag moves meanwhile, although a client has written the cluster map"
expect 0 client rebalance on
expect 0 client rebalance off
expect 0 is_at "$large" 1
expect 0 kvctl unlock "$tag_token" --timeout 60s
await 120 is_at "$large${long}999" 2

say "clients use both sides of the edge"
expect 0 client mput "$low" 1 "$high" 2
expect 0 client mget "$low" "$high"
same "values" "1 2" "$(cut -f 2 <<<"$out" | xargs)"
for key in "$low" "$high"; do
    expect 0 client delete "$key"
    expect 0 client create "$key" 3
done
expect 0 client move "$high" --to 2
expect 0 client call "$small" slow 1
expect 0 client call "$large" slow 1
expect 0 client get "${small}count"; same "calls" 2 "$out"
expect 4 kvctl procedures skip "$small"; has "the tag's home" "replicas of partition 2" "$err"
before="$(contents)"
same "keys" 20002 "$(client scan --limit 100000 | wc -l)"

say "the edge survives a restart"
expect 0 kvctl procedures drop unruly --timeout 60s
expect 0 kvctl backup "$work/backup.kvb" --timeout 60s
expect 0 kvctl checkpoint --timeout 60s
expect 0 kvctl cluster stop
cp -r --sparse=always "$KV_CLUSTER" "$work/copy"
start
expect 0 client get "${small}count"; same "calls" 2 "$out"

say "without the lock, the rest moves while a client writes"
while [ ! -e "$work/over" ]; do client mput "$low" 3 "$high" 3 -q || echo failed; done >"$work/failures" &
writer=$!
expect 0 kvctl unlock "$token" --timeout 60s
await 120 buckets_are 0
expect 0 kvctl partition retire 1 --timeout 120s
touch "$work/over"
wait $writer
same "failed writes" "" "$(cat "$work/failures")"
same "contents" "$before" "$(contents)"

# restores FILE: the new cluster finishes the split, and has all keys.
restores() {
    expect 0 kvctl cluster destroy
    export KV_CLUSTER="$1.cluster"
    expect 0 kvctl restore "$1" --nodes 3 --replicas 1 --timeout 60s
    await 120 buckets_are 0
    same "contents" "$before" "$(contents)"
}

say "a backup of the split bucket is complete"
restores "$work/backup.kvb"
for lost in 1 2; do
    say "salvage takes the side of partition $lost from that backup"
    mapfile -t left < <(for data in "$work"/copy/node-*/data; do [ -d "$data/state/$lost" ] || echo "$data"; done)
    salvage_losing "$lost" handover "$work/$lost.kvb" "${left[@]}" --fill-from "$work/backup.kvb"
    restores "$work/$lost.kvb"
done
done_
