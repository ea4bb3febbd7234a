#!/usr/bin/env bash
# Backups and a compaction finish while appends to large values keep the write buffer full.
. "$(dirname "$0")/lib.sh"
export KV_MEMORY_MIB=256
start --nodes 1 --partitions 1

values=120
head -c 900000 /dev/zero | tr '\0' x >"$work/value"
for i in $(seq "$values"); do
    printf '{"op": "put", "key": "k%d", "value": "' "$i" && cat "$work/value" && echo '"}'
done | kvctl pipe --timeout 120s >/dev/null
seq "$values" | jq -c '{op: "append", key: "k\(.)", value: "y"}' | split -l 30 - "$work/appends-"

touch "$work/goes_on"
while [[ -e "$work/goes_on" ]]; do
    for batch in "$work"/appends-*; do
        kvctl pipe --timeout 120s <"$batch" >>"$work/answers"
    done
done &
load=$!

say "they finish beside the appends"
expect 0 timeout 120 kvctl backup "$work/first.kvb"
expect 0 timeout 120 kvctl backup "$work/second.kvb"
expect 0 kvctl compact --timeout 120s
rm "$work/goes_on"
wait "$load"

say "every append has been executed"
same "the answers" ok "$(jq -r .status "$work/answers" | sort -u)"
rounds=$(($(wc -l <"$work/answers") / values))
same "a value's size" $((900000 + rounds)) "$(kvctl get k1 --timeout 120s | tr -d '\n' | wc -c)"
done_
