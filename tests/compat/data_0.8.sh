#!/usr/bin/env bash
# A store that version 0.8 wrote with its new features opens whole: placed tags, the receipts of
# slots, bundled transactions and a history.
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
ctl() { kvctl --timeout 60s "$@"; }
contents() { { ctl scan --prefix row --limit 9999 && ctl where --tags && ctl history --prefix kept/; } | cksum; }

# draw NAME: every call repeats one increment of the key NAME.
draw() {
    curl --noproxy '*' -fsS --retry 10 --json "{\"ops\": [[\"incr\", \"$1\"]], \"ttl\": \"1h\"}" \
        "$(sed -n 's/^http //p' "$KV_CLUSTER/gate/addresses")/v1/txn?once=$(md5sum <<<"$1" | cut -c 1-32).1"
}

fill() {
    seq 1000 | jq -c "{op: \"txn\", ops: [[\"incr\", \"row-$1-a\\(.)\", .], [\"put\", \"row-$1-b\\(.)\", \"b\"]]}" |
        KV_BUNDLE_TRANSACTIONS=1 ctl pipe >/dev/null &&
        ctl put "{$1}/key" placed && ctl move --tag "{$1}" --to 3 --yes &&
        ctl put "kept/$1" first && ctl put "kept/$1" second && draw "$1"
}

say "version 0.8 writes a checkpoint, and a log after it"
old start --nodes 3 --partitions 3
await 60 status_is '.level == 32'
expect 0 old ctl keep-history kept/ --for 1d
expect 0 old fill checkpointed
expect 0 old ctl checkpoint
expect 0 old fill logged
written="$(old contents)"
expect 0 old kvctl cluster kill 1 2 3 gate
[ "$failures" = 0 ] || done_

say "this version opens it"
start --kvd "$KV_BIN/kvd" --timeout 60s
await 60 status_is '.level == .nodes[0].level_max'
same "the number of rows" 4000 "$(ctl scan --count-only --prefix row)"
same "the rows, tags and history" "$written" "$(contents)"
for name in checkpointed logged; do
    same "the tenant's key" placed "$(ctl get "{$name}/key")"
    same "an earlier value" first "$(ctl get "kept/$name" --at "$(ctl history "kept/$name" | grep first | cut -f1)")"
    same "a repeat's result" 1 "$(draw $name | jq -r '.rows[0][1]')"
done
await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'
done_
