#!/usr/bin/env bash
# With --fill-from, a lost group costs only its own writes since the backup, wherever keys have moved.
. "$(dirname "$0")/lib.sh"

export KVD_OPTIONS="--segment-mib 1 --unsafe-no-sync" # buckets are handed over one by one
old="$KV_CLUSTER"
key=(--backup-key "$work/key")
survivors() { for data in "$old"/node-*/data; do [ -d "$data/state/$1" ] || echo "$data"; done; }
# fill GROUP BACKUP: salvage without the group's node.
fill() {
    mapfile -t left < <(survivors "$1")
    kvctl salvage "$work/without-$1" "${left[@]}" --fill-from "$work/$2" "${key[@]}" <<<"lose data of group $1"
}

start --nodes 4 --replicas 1 --partitions 2
expect 0 kvctl keygen backup "$work/key"
mapfile -t keys < <(seq -f key%g 200)
expect 0 kvctl txn --timeout 30s < <(printf 'put %s 1\n' "${keys[@]}")
expect 0 kvctl backup "$work/full" "${key[@]}"
expect 0 kvctl mput stays old leaves old comes old kept old
expect 0 kvctl create brief old --on 2 --ttl 3s # partition 2 counts more time than the others
await 60 exits 3 kvctl get brief
expect 0 kvctl put expires old --ttl 1h
expect 0 kvctl move stays leaves --to 1
expect 0 kvctl move comes kept expires --to 2
left_ms="$(kvctl ttl expires -o json | jq .ttl_ms)"
expect 0 kvctl backup "$work/increment" --since "$work/full" "${key[@]}"

say "after the backup, buckets and keys move, and keys are deleted in the new partition"
expect 0 kvctl partition add --replicas 1 --yes --timeout 120s
mapfile -t deleted < <(kvctl where -o table "${keys[@]}" | awk '$2 == 3 { print $1 }' | head -n 20)
expect 0 kvctl move stays comes expires --to 1
expect 0 kvctl move leaves kept --to 2
expect 0 kvctl mput leaves new kept new stays new
kvctl scan >"$work/expected-3"
expect 0 kvctl delete "${deleted[@]}"
kvctl scan | tee "$work/expected-0" | sed '/^stays/s/new/old/' >"$work/expected-1"
expect 0 kvctl cluster stop

export KV_CLUSTER="$work/new"
for group in 0 1 3; do
    say "group $group is lost"
    expect 0 fill "$group" increment
    has "the report" "group $group: no replica is left. It is filled from the backup of 2" "$out"
    expect 1 kvctl backup check "$work/without-$group"
    expect 0 kvctl restore "$work/without-$group" --nodes 1 --timeout 60s "${key[@]}"
    same "rows that differ" "" "$(kvctl scan | diff - "$work/expected-$group")"
    same "moved keys" "old new" "$(kvctl mget comes leaves | cut -f2 | xargs)"
    expect 0 test "$(kvctl ttl expires -o json | jq .ttl_ms)" -gt 0
    [ $group != 1 ] || expect 0 test "$(kvctl ttl expires -o json | jq .ttl_ms)" -le $((left_ms + 2000))
    expect 0 kvctl mput stays 1 leaves 2 comes 3 "${deleted[0]}" 4
    await 30 status_is .id
    expect 0 kvctl backup "$work/foreign"
    expect 0 kvctl cluster destroy
done

say "the backup of another cluster is refused"
expect 1 fill 2 foreign
has "the cause" "of another cluster" "$err"
done_
