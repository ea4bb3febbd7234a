# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Bundles of puts, large values, a kept TTL, the prefixes with previous values, and a consumer group's
# pending entries, in a checkpoint and a log.
rows() { ctl scan --prefix row --limit 9999; }

# fill NAME: the gateway has delivered two entries of the stream NAME, and the first is acknowledged.
fill() {
    seq 2000 | jq -c "{op: \"put\", key: \"row-$1-\\(.)\", value: tostring}" | ctl pipe >/dev/null &&
        put_stdin "row-$1-large" < <(yes "$1" | head -c 600000) &&
        ctl put "expiring-$1" 1 --ttl 1h && ctl put "expiring-$1" 2 --keep-ttl &&
        ctl watch keep-previous "$1/" &&
        redis -e xgroup create "$1" workers 0 mkstream &&
        redis -e xadd "$1" 1-0 n 1 && redis -e xadd "$1" 2-0 n 2 && redis -e xadd "$1" 3-0 n 3 &&
        redis -e xreadgroup group workers ann count 2 streams "$1" '>' && redis -e xack "$1" workers 1-0
}

write() {
    start --nodes 3 --partitions 3
    await 60 status_is '.level == 28'
    expect 0 fill checkpointed
    expect 0 ctl checkpoint
    expect 0 fill logged
    record rows rows
    crash
    store cluster
}

check() {
    reopen
    same "the number of rows" 4002 "$(ctl scan --count-only --prefix row)"
    matches rows rows
    for name in checkpointed logged; do
        same "the value with a kept TTL" 2 "$(ctl get "expiring-$name")"
        expect 0 strict_jq -e '.ttl_ms > 0' < <(ctl ttl "expiring-$name" -o json)
        has "the prefixes with previous values" "$name/" "$(ctl watch keep-previous --show)"
        same "the pending entry" "1 2-0 2-0 ann 1" "$(redis xpending $name workers | xargs)"
        same "the next delivery" "$name 3-0 n 3" "$(redis xreadgroup group workers bob streams $name '>' | xargs)"
    done
    replicas_agree
}
