#!/usr/bin/env bash
# kvbench tpcc stays consistent while nodes are killed and tags move. Its timeout is shorter than an
# election, so some commits stay in doubt. Arguments are options for kvbench.
. "$(dirname "$0")/lib.sh"

has_changed() { local value && value="$(kvctl get "$1")" && [ "$value" != "$2" ]; }

await_payments() {
    local key
    for key in '{tpcc.'{1,2,3}'}warehouse-paid'; do
        await 120 has_changed "$key" "$(kvctl get "$key" --timeout 60s)"
    done
}

start --nodes 3 --partitions 3 --tags
expect 0 kvctl partition split on # A fast machine enters more orders than can move in one step.
expect 0 kvbench tpcc "$@" --warehouses 3 --customers 60 --items 1000 --seconds 0
kvbench tpcc "$@" --terminals 4 --seconds 3600 --timeout 250ms -o json >"$work/report" &
bench=$!
RANDOM="$KV_SEED"

for round in 1 2 3 4 5 6; do
    say "round $round: a tag moves, and a leader is killed"
    await_payments
    node="$(leader_of $((round % 3 + 1)))" tag="{tpcc.$((RANDOM % 3 + 1))}"
    to=$(($(kvctl where "${tag}warehouse" --timeout 60s | cut -f2) % 3 + 1))
    kvctl move --tag "$tag" --to "$to" --yes --timeout 120s >/dev/null &
    mover=$!
    if ((round % 2)); then # A leader that goes silent first leaves its commits unanswered.
        expect 0 kvctl cluster pause "$node"
        await_payments
    fi
    expect 0 kvctl cluster kill "$node"
    await_payments
    expect 0 kvctl cluster restart "$node"
    expect 0 wait "$mover"
done

kill -TERM "$bench"
expect 130 wait "$bench"
jq -c .by_kind.all "$work/report"
same "the data are consistent" true "$(jq .correct "$work/report")"
same "some commits were in doubt" true "$(jq '.by_kind.all.in_doubt > 0' "$work/report")"
done_
