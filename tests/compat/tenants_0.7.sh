#!/usr/bin/env bash
# The kvctl of 0.7 replaces the whole cluster map, and placed tags stay where they are all the same.
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
old() { "$KV_RELEASED/bin/kvctl" "$@" --timeout 120s; }

start --nodes 1 --partitions 2
for i in {1..12}; do
    expect 0 kvctl put "{t$i}/key" "$i"
    expect 0 kvctl move --tag "{t$i}" --to $((1 + i % 2)) --yes --timeout 60s
done
tags="$(kvctl where --tags)"
keys="$(kvctl where --prefix '{')"

expect 0 old partition add 2 --yes
expect 0 old partition even
same "the tags" "$tags" "$(kvctl where --tags)"
same "their keys" "$keys" "$(kvctl where --prefix '{')"

expect 0 old partition retire 2
same "the tags of the other partition" "$(grep $'\t1$' <<<"$tags")" "$(kvctl where --tags)"
same "all keys" 12 "$(old scan --prefix '{' | wc -l)"
done_
