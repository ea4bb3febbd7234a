# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Placed tags, the receipts of slots, bundled transactions and a history, in a checkpoint and a log.
contents() { ctl scan --prefix row --limit 9999 && ctl where --tags && ctl history --prefix kept/; }

# draw NAME: every call repeats one increment of the key NAME.
draw() { post "/v1/txn?once=$(md5sum <<<"$1" | cut -c 1-32).1" "{\"ops\": [[\"incr\", \"$1\"]], \"ttl\": \"1h\"}"; }

fill() {
    seq 1000 | jq -c "{op: \"txn\", ops: [[\"incr\", \"row-$1-a\\(.)\", .], [\"put\", \"row-$1-b\\(.)\", \"b\"]]}" |
        KV_BUNDLE_TRANSACTIONS=1 ctl pipe >/dev/null &&
        ctl put "{$1}/key" placed && ctl move --tag "{$1}" --to 3 --yes &&
        ctl put "kept/$1" first && ctl put "kept/$1" second && draw "$1"
}

write() {
    start --nodes 3 --partitions 3
    await 60 status_is '.level == 32'
    expect 0 ctl keep-history kept/ --for 1d
    expect 0 fill checkpointed
    expect 0 ctl checkpoint
    expect 0 fill logged
    record contents contents
    crash
    store cluster
}

check() {
    reopen
    same "the number of rows" 4000 "$(ctl scan --count-only --prefix row)"
    matches contents contents
    for name in checkpointed logged; do
        same "the tenant's key" placed "$(ctl get "{$name}/key")"
        same "an earlier value" first "$(ctl get "kept/$name" --at "$(ctl history "kept/$name" | grep first | cut -f1)")"
        same "a repeat's result" 1 "$(draw $name | jq -r '.rows[0][1]')"
    done
    replicas_agree
}
