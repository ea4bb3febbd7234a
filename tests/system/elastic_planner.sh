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
done_
