#!/usr/bin/env bash
# No use of the library aborts its program or a node. KV_SEEDS and KV_CALLS make a longer run.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync

run_seeds() {
    for seed in ${KV_SEEDS:-1 2}; do
        expect 0 story_random_calls "$node" "$seed" "${KV_CALLS:-600}"
        echo "  seed $seed: $(xargs <<<"$out")"
    done
}
delete_under_lock() {
    expect 0 kvctl put "$1" 1 --timeout 30s
    home="$(kvctl where "$1" -o json --timeout 30s | jq '[.. | .partition? // empty][0]')"
    expect 0 kvctl move "$1" --to $((home % 2 + 1)) --timeout 30s
    expect 0 story_placed_delete "$node" "$1"
}

start --nodes 1 --partitions 2
node="$(status_of '.nodes[0].endpoint')"
delete_under_lock before
same "the status" OK "$out"
run_seeds

say "after a partition was added, commands name their keys' homes"
expect 0 kvctl partition add --yes --timeout 120s
delete_under_lock after
same "the status" OK "$out"
run_seeds
expect 0 kvctl put last 1 --timeout 30s
done_
