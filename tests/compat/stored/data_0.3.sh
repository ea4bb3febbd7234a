# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Paged collections, streams, databases, scripts, range deletes and a machine label, in a checkpoint,
# a log and a series of two backups.
script='for i = 1, 1500 do
    redis.call("rpush", ARGV[1] .. "list", "element" .. i)
    redis.call("hset", ARGV[1] .. "hash", "field" .. i, i)
    redis.call("sadd", ARGV[1] .. "set", "member" .. i)
    redis.call("zadd", ARGV[1] .. "zset", -i, "member" .. i)
    redis.call("xadd", ARGV[1] .. "stream", i .. "-1", "n", i)
end return "filled"'

# fill NAME
fill() {
    [ "$(redis evalsha "$(recorded hash)" 0 "$1")" = filled ] && redis expire "$1list" 3600 && redis -n 3 set "$1other" 3 &&
        ctl mput "$1-1" 1 "$1-2" 2 "$1-3" 3 "$1-4" 4 &&
        printf 'delete-range %s-2 %s-4\nput %s-5 5\n' "$1" "$1" "$1" | ctl txn
}

contents() {
    for name in a b; do
        printf '%s\n' "lrange ${name}list 0 -1" "hgetall ${name}hash" "smembers ${name}set" "expiretime ${name}list" \
            "zrange ${name}zset 0 -1 withscores" "xrange ${name}stream - +" "select 3" "get ${name}other" | redis
        ctl scan --prefix "$name-" | xargs
    done
    redis script exists "$(recorded hash)"
}

write() {
    start --nodes 3 --partitions 3
    await 60 status_is '.level == 12'
    expect 0 ctl node label 1 db1
    record hash redis script load "$script"
    expect 0 fill a
    expect 0 ctl backup --keep 2 series
    expect 0 ctl checkpoint
    expect 0 fill b
    expect 0 ctl backup --keep 2 series
    record contents contents
    same "the last elements of both lists" 2 "$(grep -cx element1500 <<<"$out")"
    same "the last entries of both streams" 2 "$(grep -cx 1500-1 <<<"$out")"
    has "a range delete, and the script" "b-1 1 b-4 4 b-5 5 1" "$(tail -n 2 <<<"$out" | xargs)"
    expect 0 test "$(ctl scan --count-only)" -gt 100 # so the collections have pages
    crash
    store cluster series
}

works() {
    matches contents contents
    same "a push" 1501 "$(redis rpush alist last)"
    same "an entry" 1501-1 "$(redis xadd bstream 1501-1 n last)"
}

check() {
    reopen
    has "the label" db1 "$(ctl node list)"
    works
    replicas_agree

    say "the series continues, and restores"
    cp -r series continued
    expect 0 ctl backup --keep 4 continued
    has "an increment on the old chain" incr.kvb "$out"
    restore series
    works
}
