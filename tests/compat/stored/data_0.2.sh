# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Users, collections, procedures and an added partition, in a checkpoint, a log and a series of three
# backups.
KVD_OPTIONS+=" --unsafe-no-sync" # a thousand buckets are handed over

# fill NAME
fill() {
    for i in $(seq 100); do echo "{\"op\":\"put\",\"key\":\"$1$i\",\"value\":\"v$i\"}"; done | ctl pipe &&
        ctl put "$1ttl" 1 --ttl 60m && ctl delete "${1}5" && ctl put "$1moved" m &&
        ctl move "$1moved" --to $(($(ctl where -q "$1moved") % 3 + 1)) &&
        ctl mput "{bank}$1" 10 "{bank}to$1" 0 && ctl call '{bank}' transfer "$1 to$1 3" &&
        ctl user add "user-$1" --role reader --prefix "$1" --password <<<"secret-$1" &&
        printf '%s\n' "hset $1hash f 1 g 2" "rpush $1list x y z" "sadd $1set m" "zadd $1zset 2 q 1 p" \
            "setex $1ending 3600 v" | redis
}

# Prints what can be seen of the store, through every interface.
contents() {
    ctl scan --encoding hex
    ctl where {a,b}moved a{1..20} '{bank}a' '{bank}tob'
    ctl user list
    for name in a b; do
        printf '%s\n' "hget ${name}hash g" "lrange ${name}list 0 -1" "smembers ${name}set" \
            "zrange ${name}zset 0 -1 withscores" "expiretime ${name}ending" | redis
    done
    login=user-a:secret-a@ redis get a1
    login=user-a:secret-a@ redis get b1 | cut -d' ' -f1
}

write() {
    build_procedures docs/examples/procedures.c examples
    start --nodes 3 --partitions 3
    install_procedures
    expect 0 ctl procedures use examples --yes
    expect 0 fill a
    expect 0 ctl backup --keep 3 series
    expect 0 kvctl partition add --yes --timeout 120s
    expect 0 ctl checkpoint
    expect 0 ctl backup --keep 3 series
    expect 0 fill b
    expect 0 ctl backup --keep 3 series
    record contents contents
    has "collections and users" "2 x y z m p 1 q 2" "$(xargs <<<"$out")"
    has "rights" "v1 NOPERM" "$(xargs <<<"$out")"
    record token ctl lock locked --ttl 10m
    crash
    store cluster series procedures
}

works() {
    matches contents contents
    has "a ttl" ms "$(ctl ttl attl)"
    expect 0 ctl call '{bank}' transfer "a tob 1"
    same "what the call has moved" 4 "$(ctl get '{bank}tob')"
}

check() {
    export KVGATE_OPTIONS=--anonymous=admin # Users have passwords, but not all clients log in.
    cp -a cluster later
    reopen
    expect 4 ctl put locked 1 --no-wait
    expect 0 ctl unlock "$(recorded token)"
    works

    say "the series continues"
    cp -r series continued
    expect 0 ctl backup --keep 4 continued
    has "an increment on the old chain" incr.kvb "$out"
    expect 0 ctl checkpoint

    say "the chain restores, and is kept for the id that it has"
    restore series
    has "an old backup with users" "that of a secured cluster" "$err"
    restore series --no-secure
    has "an increment" incr.kvb "$err"
    install_procedures
    expect 0 ctl procedures use examples
    works
    expect 0 ctl backup --keep 1 series
    same "files" 4 "$(find series -name '*.kvb' | wc -l)"
    expect 0 kvctl cluster destroy -q

    say "at today's date, the keys with an expiry date are gone"
    write_clock 0
    export KV_CLUSTER="$work/later"
    reopen
    for key in aending bending; do await 60 exits 3 ctl get $key; done
    same "other keys" "v1 v100" "$(ctl mget a1 b100 | cut -f2 | xargs)"
}
