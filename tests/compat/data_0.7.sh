#!/usr/bin/env bash
# A store that version 0.7 wrote with its new features opens whole: bundles of puts, large values,
# a kept TTL, the prefixes with previous values, and a consumer group's pending entries.
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
ctl() { kvctl --timeout 60s "$@"; }
redis() { redis-cli -e -u "redis://$(sed -n 's/^redis //p' "$KV_CLUSTER/gate/addresses")" "$@"; }
contents() { ctl scan --prefix row --limit 9999 | cksum; }

# fill NAME: the gateway has delivered two entries of the stream NAME, and the first is acknowledged.
fill() {
    seq 2000 | jq -c "{op: \"put\", key: \"row-$1-\\(.)\", value: tostring}" | ctl pipe >/dev/null &&
        seq 100000 | ctl put "row-$1-large" - &&
        ctl put "expiring-$1" 1 --ttl 1h && ctl put "expiring-$1" 2 --keep-ttl &&
        ctl watch keep-previous "$1/" &&
        redis xgroup create "$1" workers 0 mkstream &&
        redis xadd "$1" 1-0 n 1 && redis xadd "$1" 2-0 n 2 && redis xadd "$1" 3-0 n 3 &&
        redis xreadgroup group workers ann count 2 streams "$1" '>' && redis xack "$1" workers 1-0
}

say "version 0.7 writes a checkpoint, and a log after it"
old start --nodes 3 --partitions 3
await 60 status_is '.level == 28'
expect 0 old fill checkpointed
expect 0 old ctl checkpoint
expect 0 old fill logged
written="$(old contents)"
expect 0 old kvctl cluster kill 1 2 3 gate
[ "$failures" = 0 ] || done_

say "this version opens it"
start --kvd "$KV_BIN/kvd" --timeout 60s
await 60 status_is '.level == .nodes[0].level_max'
same "the number of rows" 4002 "$(ctl scan --count-only --prefix row)"
same "the rows" "$written" "$(contents)"
for name in checkpointed logged; do
    same "the value with a kept TTL" 2 "$(ctl get "expiring-$name")"
    expect 0 strict_jq -e '.ttl_ms > 0' < <(ctl ttl "expiring-$name" -o json)
    has "the prefixes with previous values" "$name/" "$(ctl watch keep-previous --show)"
    same "the pending entry" "1 2-0 2-0 ann 1" "$(redis xpending $name workers | xargs)"
    same "the next delivery" "$name 3-0 n 3" "$(redis xreadgroup group workers bob streams $name '>' | xargs)"
done
await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'
done_
