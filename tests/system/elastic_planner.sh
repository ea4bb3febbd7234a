#!/usr/bin/env bash
# The store brings together what is used together, and leaves the rest alone. [elastic.md, W1-W4]
. "$(dirname "$0")/lib.sh"

shops() {
    expect 0 kvbench shops --shops 10 --seconds 3 -o json
    jq -e ".by_operation.sale.several_percent $1" <<<"$out"
}

start
expect 0 shops '> 60'
expect 0 kvctl rebalance on

say "random pairs stay where they are"
expect 0 kvbench counter --counters 1000 --multi 100 --seconds 12
same "placed keys" 0 "$(status_of '[.groups[0].members[].keys] | max')"

say "shops come together, and every count is right meanwhile"
await 120 shops '< 10'

visits() { status_of '[.groups[1:][] | [.members[].delivered] | max] | add'; }

say "new clients write the keys of a shop with one visit"
expect 0 kvctl rebalance off
expect 0 kvctl rebalance status -o json
same "moved keys" true "$(jq '.moved > 0 and .retries_percent == 0' <<<"$out")"
mapfile -t keys < <(kvctl where --prefix shops: | sort -s -k2,2 | cut -f1 | head -n 60)
before="$(visits)"
for i in $(seq 0 3 57); do
    expect 0 kvctl mput "${keys[i]}" 0 "${keys[i + 1]}" 0 "${keys[i + 2]}" 0
done
echo "  $(($(visits) - before)) visits for 20 writes"
same "at most 1.5 visits" 1 "$(($(visits) - before <= 30))"
done_
