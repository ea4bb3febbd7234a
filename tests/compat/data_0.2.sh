#!/usr/bin/env bash
# A store and a chain of backups, written by version 0.2 with all of its features, open whole.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync # a thousand buckets are handed over

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
gate() { kvctl cluster status -o json | jq -r .gate.redis; }
redis() { redis-cli --no-auth-warning -u "redis://${login:-}$(gate)" "$@"; }

# fill NAME: keys of every kind.
fill() {
    for i in $(seq 100); do echo "{\"op\":\"put\",\"key\":\"$1$i\",\"value\":\"v$i\"}"; done | kvctl pipe &&
        kvctl put "$1ttl" 1 --ttl 60m && kvctl delete "${1}5" && kvctl put "$1moved" m &&
        kvctl move "$1moved" --to $(($(kvctl where -q "$1moved") % 3 + 1)) &&
        kvctl mput "{bank}$1" 10 "{bank}to$1" 0 && kvctl call '{bank}' transfer "$1 to$1 3" &&
        kvctl user add "user-$1" --role reader --prefix "$1" --password <<<"secret-$1" &&
        printf '%s\n' "hset $1hash f 1 g 2" "rpush $1list x y z" "sadd $1set m" "zadd $1zset 2 q 1 p" \
            "setex $1ending 3600 v" | redis
}

# What can be seen of the store, through every interface.
contents() {
    kvctl scan --encoding hex | md5sum
    kvctl where {a,b}moved a{1..20} '{bank}a' '{bank}tob'
    kvctl user list
    for name in a b; do
        printf '%s\n' "hget ${name}hash g" "lrange ${name}list 0 -1" "smembers ${name}set" \
            "zrange ${name}zset 0 -1 withscores" "expiretime ${name}ending" | redis
    done
    login=user-a:secret-a@ redis get a1
    login=user-a:secret-a@ redis get b1 | cut -d' ' -f1
}

works() {
    same "$1" "$written" "$(contents)"
    has "a ttl" ms "$(kvctl ttl attl)"
    expect 0 kvctl call '{bank}' transfer "a tob 1"
    same "what the call has moved" 4 "$(kvctl get '{bank}tob')"
}

say "version 0.2 writes: a checkpoint, a log after it, and a chain of three backups"
expect 0 cc -shared -fPIC -I"$source/partition/calls" "$source/docs/examples/procedures.c" -o "$work/examples.so"
old start --nodes 3 --partitions 3
install -D -t "$KV_CLUSTER/procedures" "$work/examples.so"
expect 0 old kvctl procedures use examples --yes
expect 0 old fill a
expect 0 old kvctl backup --keep 3 "$work/series"
expect 0 old kvctl partition add --yes --timeout 120s
expect 0 old kvctl checkpoint
expect 0 old kvctl backup --keep 3 "$work/series"
expect 0 old fill b
expect 0 old kvctl backup --keep 3 "$work/series"
written="$(old contents)"
has "collections and users" "2 x y z m p 1 q 2" "$(xargs <<<"$written")"
has "rights" "v1 NOPERM" "$(xargs <<<"$written")"
token="$(old kvctl lock locked --ttl 10m)"
expect 0 old kvctl cluster kill 1 2 3 gate
[ "$failures" = 0 ] || done_

say "this version opens the store"
export KVGATE_OPTIONS=--anonymous=admin # Users have passwords, but not all clients log in.
start --kvd "$KV_BIN/kvd"
await 30 status_is '.level >= 13'
expect 4 kvctl put locked 1 --no-wait
expect 0 kvctl unlock "$token"
works "the store"

say "it continues the series, and version 0.2 refuses the data of this level"
cp -r "$work/series" "$work/continued"
expect 0 kvctl backup --keep 4 "$work/continued"
has "an increment on the old chain" incr.kvb "$out"
expect 0 kvctl checkpoint
expect 0 kvctl cluster stop
expect 65 old kvd --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$KV_CLUSTER/node-1/data"

say "it restores the chain, and keeps it for the id that it has"
expect 0 kvctl cluster destroy -q
KV_CLUSTER="$work/restored"
expect 0 kvctl restore "$work/series" --nodes 1 --timeout 60s
has "an old backup with users" "that of a secured cluster" "$err"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore "$work/series" --nodes 1 --timeout 60s --no-secure
has "an increment" incr.kvb "$err"
install -D -t "$KV_CLUSTER/procedures" "$work/examples.so"
expect 0 kvctl procedures use examples
works "the backup"
expect 0 kvctl backup --keep 1 "$work/series"
same "files" 4 "$(find "$work/series" -name '*.kvb' | wc -l)"

say "a gateway of version 0.2 reads small collections, and does no harm to a paged one"
old_redis() { redis-cli -u "redis://$(sed 's/^redis //' "$work/old-gate")" "$@"; }
expect 0 redis eval "for i = 1, 5000 do redis.call('rpush', 'large', i) end redis.call('zadd', 'small', 2, 'a', 1, 'b')" 0
"$KV_RELEASED/bin/kvgate" --redis 127.0.0.1:0 --addresses "$work/old-gate" >/dev/null &
old_gate=$!
await 30 test -s "$work/old-gate"
same "a small collection" "b a" "$(old_redis zrange small 0 -1 | xargs)"
has "a push" WRONGTYPE "$(old_redis rpush large x)"
has "a rename" "nothing was changed" "$(old_redis rename large other)"
same "the paged collection" "5000 2500" "$(redis llen large) $(redis lindex large 2499)"
kill "$old_gate"
done_
