#!/usr/bin/env bash
# A bank runs while all nodes are replaced one after the other, 2 partitions become 5 and then 3, and leaders are killed: no answer may
# contradict another one. One bank follows the other, each for KV_BANK_SECONDS, until all that is done.
. "$(dirname "$0")/lib.sh"

start
banks() {
    local round=0
    while [ -d "$work" ] && [ ! -e "$work/over" ]; do
        round=$((round + 1))
        kvbench bank --accounts 100 --clients 2 --interactive 1 --moves "$((round == 1 ? 20 : 0))" --seconds "${KV_BANK_SECONDS:-10}" --timeout 30s \
            --prefix "bank$round:" -o json >"$work/bank$round.json" 2>>"$work/bank.err" || return 1
    done
}
banks &
bank=$!

kill_a_leader() {
    local node
    node="$(kvctl status -o json | jq '.groups[].leader // empty' | shuf -n 1)"
    expect 0 kvctl cluster kill "$node"
    expect 0 kvctl cluster restart "$node" --timeout 60s
}

# change WORDS...: kvctl with these, and a leader is killed in the middle.
change() {
    kvctl "$@" --timeout 400s >"$work/change" 2>&1 &
    local watcher=$!
    sleep "0.$((RANDOM % 7 + 3))"
    kill_a_leader
    wait "$watcher"
    same "kvctl $*" 0 $?
}

say "nodes 1, 2, 3 become 4, 5, 6, while 2 partitions become 5"
expect 6 kvctl partition add 3 --yes --timeout 3s
for node in 1 2 3; do
    expect 0 kvctl cluster add-node
    change node remove "$node"
    expect 0 kvctl cluster kill "$node"
done
change partition even
say "and 3"
change partition retire 1 4
touch "$work/over"
wait "$bank"
same "the banks end well" "0 " "$? $(cat "$work/bank.err")"
same "all answers can be true" true "$(jq -s 'all(.correct) and all(.transfers.ok > 0)' "$work"/bank*.json)"
same "snapshots and transactions took part, and none had a row too few" true \
    "$(jq -s 'any(.snapshots.ok > 0) and any(.transactions.ok > 0) and all(.snapshots.CORRUPT == null)' "$work"/bank*.json)"
jq -rs '"  \(map(.transfers.ok) | add) transfers, \(map(.audits.ok) | add) audits, \(map(.unknown) | add) unknown"' "$work"/bank*.json
expect 0 kvctl partition list -o json
same "buckets" "[0,1366,1365,0,1365]" "$(jq -c '.result | map(.buckets)' <<<"$out")"
await 60 kvctl status
done_
