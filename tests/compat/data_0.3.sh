#!/usr/bin/env bash
# A store and a chain of backups that version 0.3 wrote with its new features open whole: paged
# collections, streams, databases, scripts, range deletes and machine labels.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--segment-mib 1"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
redis() { redis-cli -u "redis://$(kvctl cluster status -o json | jq -r .gate.redis)" "$@"; }
script='for i = 1, 1500 do
    redis.call("rpush", ARGV[1] .. "list", "element" .. i)
    redis.call("hset", ARGV[1] .. "hash", "field" .. i, i)
    redis.call("sadd", ARGV[1] .. "set", "member" .. i)
    redis.call("zadd", ARGV[1] .. "zset", -i, "member" .. i)
    redis.call("xadd", ARGV[1] .. "stream", i .. "-1", "n", i)
end return "filled"'

# fill NAME
fill() {
    [ "$(redis evalsha "$hash" 0 "$1")" = filled ] && redis expire "$1list" 3600 && redis -n 3 set "$1other" 3 &&
        kvctl mput "$1-1" 1 "$1-2" 2 "$1-3" 3 "$1-4" 4 &&
        printf 'delete-range %s-2 %s-4\nput %s-5 5\n' "$1" "$1" "$1" | kvctl txn
}

contents() {
    for name in a b; do
        printf '%s\n' "lrange ${name}list 0 -1" "hgetall ${name}hash" "smembers ${name}set" "expiretime ${name}list" \
            "zrange ${name}zset 0 -1 withscores" "xrange ${name}stream - +" "select 3" "get ${name}other" | redis
        kvctl scan --prefix "$name-" | xargs
    done
    redis script exists "$hash"
}

works() {
    same "what differs in $1" "" "$(diff <(echo "$written") <(contents) | head)"
    same "a push" 1501 "$(redis rpush alist last)"
    same "an entry" 1501-1 "$(redis xadd bstream 1501-1 n last)"
}

say "version 0.3 writes: a checkpoint, a log after it, and a chain of two backups"
old start --nodes 3 --partitions 3
expect 0 old kvctl node label 1 db1
hash="$(redis script load "$script")"
expect 0 old fill a
expect 0 old kvctl backup --keep 2 "$work/series"
expect 0 old kvctl checkpoint --timeout 60s
expect 0 old fill b
expect 0 old kvctl backup --keep 2 "$work/series"
written="$(old contents)"
same "the last elements of both lists" 2 "$(grep -cx element1500 <<<"$written")"
same "the last entries of both streams" 2 "$(grep -cx 1500-1 <<<"$written")"
has "a range delete, and the script" "b-1 1 b-4 4 b-5 5 1" "$(tail -n 2 <<<"$written" | xargs)"
expect 0 test "$(old kvctl scan --count-only)" -gt 100 # so the collections have pages
expect 0 old kvctl cluster kill 1 2 3 gate
[ "$failures" = 0 ] || done_

say "this version opens the store, and continues the series"
KV_LEVEL_MAX=12 start --kvd "$KV_BIN/kvd" # so that version 0.3 can take over again
has "the label" db1 "$(kvctl node list)"
works "the store"
cp -r "$work/series" "$work/continued"
expect 0 kvctl backup --keep 4 "$work/continued"
has "an increment on the old chain" incr.kvb "$out"

say "version 0.3 opens a log that was kept for an absent node, and serves beside this version"
large() { kvbench run --workload put --value-bytes 100000 --records "$1" --load-only; }
expect 0 large 200
await 60 kvctl status
expect 0 kvctl cluster kill 3
expect 0 large 60
for node in 1 2; do expect 0 kvctl checkpoint $node --timeout 60s; done
has_kept() { curl -s --noproxy '*' "$(status_of '.nodes[1].monitor')/metrics" | grep '^kv_log_kept_bytes [1-9]'; }
await 30 has_kept
expect 0 kvctl cluster restart 2 3 --kvd "$KV_RELEASED/bin/kvd" --timeout 60s
await 60 kvctl status
await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'

say "the store is whole at the new level"
expect 0 kvctl cluster restart 1 2 3 --kvd "$KV_BIN/kvd" --timeout 60s
await 60 status_is '.level >= 14'
same "the length of a list" 1501 "$(redis llen alist)"
expect 1 grep -r ALARM "$KV_CLUSTER" --include=log

say "it restores the chain"
expect 0 kvctl cluster destroy -q
KV_CLUSTER="$work/restored"
expect 0 kvctl restore "$work/series" --nodes 1 --timeout 60s
works "the backup"
done_
