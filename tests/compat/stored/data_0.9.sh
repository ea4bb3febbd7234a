# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Frozen prefixes, receipts that outlive their writes, a mirror's position, and the expiries in its
# source's history, in a checkpoint and a log.
mirror() { ctl mirror "$work/source" --prefix "$1/copy/" --once; }
contents() { ctl scan && ctl freeze && ctl mirror --lag 1d -o json | jq -c '.result[] | [.prefix, .state, .time_us]'; }

# draw NAME: every call repeats one increment of a key that soon expires.
draw() { post "/v1/txn?once=$(md5sum <<<"$1" | cut -c 1-32).1" "{\"ops\": [[\"incr\", \"$1/brief\", 7]], \"ttl\": \"1s\"}"; }

fill() {
    draw "$1" && ctl mput "$1/frozen/key" 1 "$1/full/key" 1 "$1/thawed/key" 1 &&
        ctl freeze "$1/frozen/" && ctl freeze "$1/full/" --allow-deletes &&
        ctl freeze "$1/thawed/" && ctl freeze "$1/thawed/" --off &&
        at_source ctl put "$1/copy/early" 1 && mirror "$1" && at_source ctl put "$1/copy/late" 2 --ttl 1h
}

write() {
    start --nodes 3 --partitions 3
    at_source start --nodes 1
    await 60 status_is '.level == 34'
    await 60 at_source status_is '.level == 34'
    expect 0 at_source ctl keep-history '' --for 1d
    expect 0 fill checkpointed
    expect 0 ctl checkpoint
    expect 0 at_source ctl checkpoint
    expect 0 fill logged
    for name in checkpointed logged; do await 60 exits 3 ctl get $name/brief; done
    record contents contents
    crash
    at_source crash
    store cluster source
}

check() {
    reopen
    at_source reopen
    matches contents contents
    for name in checkpointed logged; do
        expect 7 ctl delete $name/frozen/key
        expect 7 ctl put $name/full/key 2
        expect 0 ctl delete $name/full/key
        expect 0 ctl put $name/thawed/key 2

        expect 0 ctl put $name/brief 100
        same "a repeat's result, and its key" "7 100" "$(draw $name | jq -r '.rows[0][1]') $(ctl get $name/brief)"

        expect 7 ctl put $name/copy/early 3
        expect 0 mirror $name
        same "the reserved keys in an export" "" "$(ctl export | grep -a "kvgate.*$name/copy/")"
        same "the copy" "1 2" "$(ctl scan --prefix $name/copy/ | cut -f2 | xargs)"
        same "the copy expires" true "$(ctl ttl $name/copy/late -o json | jq '.ttl_ms > 0 and .ttl_ms < 3600000')"
        expect 0 ctl promote --prefix $name/copy/ --yes
        expect 0 ctl put $name/copy/early 3
    done
    replicas_agree
}
