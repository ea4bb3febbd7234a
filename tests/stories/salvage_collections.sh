#!/usr/bin/env bash
# After a partition is lost, a large Redis collection is whole or the report names it, and no page is left over.
# Tests SC1 and SC2 of salvage_collections.c.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS="--segment-mib 8 --unsafe-no-sync"
old="$KV_CLUSTER"

redis() { redis-cli -u "redis://$(kvctl cluster status -o json | jq -r .gate.redis)" "$@"; }
# add DATABASE KEY FIRST LAST: fields of 1000 bytes. Above 2 MiB the pages spread over the partitions.
add() {
    expect 0 redis -n "$1" eval "for i = $3, $4 do redis.call('hset', KEYS[1], i, string.rep('x', 1000)) end" 1 "$2"
    same "the reply for $2" "" "$out"
}
grow() { add "$1" "$2" 1 2200 && add "$1" "$2" 2201 2600; }
fields() { redis -n "$1" hgetall "$2" | awk '/^ERR/ { broken = 1 } /^[0-9]/ { count++ } END { print broken ? "broken" : count + 0 }'; }
own_keys() { kvctl scan --encoding escape --prefix "\\x00kvgate\\x00$1" --limit 100000 | cut -f1; }
has_no_pages() { [ -z "$(own_keys P)$(own_keys G)" ]; }
# salvage OPTION...: without partition 1, and restores the result.
salvage() {
    mapfile -t left < <(for data in "$old"/node-*/data; do [ -d "$data/state/1" ] || echo "$data"; done)
    rm -f "$work/saved.kvb"
    salvage_losing 1 txn "$work/saved.kvb" "${left[@]}" "$@" # of the gateway's sweeper
    report="$out"
    expect 0 kvctl restore "$work/saved.kvb" --nodes 1 --timeout 60s
}
deletes_all() {
    expect 0 redis flushall
    await 60 has_no_pages
    expect 0 kvctl cluster destroy
}

start --nodes 4 --replicas 1 --partitions 3
for key in lost kept unchanged deleted; do grow 0 $key; done
grow 3 other
add 0 small 1 2
expect 0 kvctl move lost --to 1
expect 0 kvctl move kept unchanged deleted small --to 2
expect 0 redis expire kept 100000
expect 0 kvctl backup "$work/backup.kvb"
for key in lost kept; do add 0 $key 2601 2700; done
add 3 other 2601 2700
grow 0 small
grow 0 new
expect 0 kvctl move new --to 3
mapfile -t records < <(own_keys G | grep -v deleted)
same "records" 6 "${#records[@]}"
expect 0 kvctl move --encoding escape "${records[@]}" --to 1
expect 0 redis del deleted
expect 0 kvctl cluster stop
export KV_CLUSTER="$work/new"

say "with a backup, each one that lacks pages is taken from there"
salvage --fill-from "$work/backup.kvb"
same "fields" "2600 2600 2600 2600 2 0 broken" \
    "$(fields 0 lost) $(fields 0 kept) $(fields 0 unchanged) $(fields 3 other) $(fields 0 small) $(fields 0 deleted) $(fields 0 new)"
same "replaced" "other:3 kept:0 lost:0 small:0" "$(awk '/taken whole/ { print $3 ":" $6 }' <<<"$report" | xargs)"
same "named as broken" "new" "$(awk '/CANNOT BE READ/ { print $3 }' <<<"$report" | xargs)"
expect 0 test "$(redis ttl kept)" -gt 0
add 0 kept 2601 2605
same "it takes writes" 2605 "$(fields 0 kept)"
deletes_all

say "without a backup, they are named"
salvage
same "named as broken" "kept new small unchanged" "$(awk '/database 0 .*CANNOT BE READ/ { print $3 }' <<<"$report" | xargs)"
deletes_all
done_
