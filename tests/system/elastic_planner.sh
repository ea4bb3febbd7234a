#!/usr/bin/env bash
# The store brings together what is used together, and leaves the rest alone. [elastic.md, W1-W4]
. "$(dirname "$0")/lib.sh"

shops() {
    expect 0 kvbench shops --shops 10 --seconds 3 -o json
    jq -e ".by_operation.sale.several_percent $1" <<<"$out"
}

start
expect 0 shops '> 60'

# ask NUMBER STEPS: runs a transaction in that lasting client.
ask() {
    echo "{\"op\":\"txn\",\"ops\":[$2]}" >&"${requests[$1]}"
    read -r -u "${answers[$1]}" answer
    [[ "$answer" != *'"error"'* ]]
}
requests=() answers=()
trap 'kill $(jobs -p) 2>/dev/null; finish' EXIT
for client in {0..49}; do
    mkfifo "$work/to-$client" "$work/from-$client"
    kvctl pipe --timeout 60s <"$work/to-$client" >"$work/from-$client" &
    exec {to}>"$work/to-$client" {from}<"$work/from-$client"
    requests+=("$to") answers+=("$from")
    expect 0 ask "$client" '["put","first","1"]'
done
expect 0 kvctl rebalance keys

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

say "so do fifty separate clients that are older than the plan"
before="$(visits)"
for client in {0..49}; do
    for i in $(seq 0 3 57); do
        printf -v steps ',["put","%s","0"]' "${keys[@]:i:3}"
        expect 0 ask "$client" "${steps#,}"
    done
done
echo "  $(($(visits) - before)) visits for 1000 writes"
same "at most 1.5 visits" 1 "$(($(visits) - before <= 1500))"
done_
