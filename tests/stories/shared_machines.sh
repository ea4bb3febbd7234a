#!/usr/bin/env bash
# Nodes share machines. No way of placing replicas puts two of one group on one machine, unless there
# are too few machines, and then status says so.
. "$(dirname "$0")/../system/lib.sh"

file="$KV_CLUSTER/cluster.yaml"
warned='any(.findings[]; .kind == "shared_machine")'
# shellcheck disable=SC2016 # jq expands these
apart='(.nodes | map({key: "\(.node)", value: .machine}) | from_entries) as $on
    | all(.groups[]; [.members[] | $on["\(.node)"] | strings] | length == 3 and (unique | length) == 3)'
are_apart() { status_is "($apart) and ($warned | not)"; }
listed() { kvctl node list -o json | jq -r "[.nodes[] | select(.state == \"in\") | .$1] | join(\" \")"; }

say "bootstrap: nodes 1 and 2 are on machine a, 3 and 4 on b, 5 and 6 on c"
start --nodes 6 --partitions 1
expect 0 kvctl cluster stop
rm -r "$KV_CLUSTER"/node-*/data
awk '/^groups:/ { exit } { print } /endpoint:/ { printf "    machine: %c\n", 97 + int(0.5 * n++) }' "$file" >"$work/new"
sed 's/machine: a/machine: Db 1/' "$work/new" >"$work/wrong.yaml"
expect 78 kvd --config "$work/wrong.yaml" --node 1 --dir "$work/unused"
has "the error" "machine must be a name of" "$err"
cp "$work/new" "$file"
start
await 60 are_apart
same "replicas per node" "1 1 1 1 1 1" "$(listed members)"

say "a wrong label is reported, and node even follows the corrected one"
expect 0 kvctl node label 3 a
await 60 status_is "$warned"
expect 0 kvctl node even --timeout 60s
await 60 are_apart
expect 0 kvctl node label 3 b

say "a replacement on a machine that has other replicas"
expect 2 kvctl cluster add-node
has "the error" "--machine" "$err"
expect 2 kvctl cluster add-node --machine 'a b'
expect 0 kvctl cluster add-node --machine a --timeout 60s
expect 0 kvctl node replace 4 "$(kvctl node list -o json | jq -r '.nodes[6].endpoint')" --timeout 60s
await 60 are_apart
same "the labels" "a a b c c a" "$(listed machine)"
has "the exported file" 'machine: "b"' "$(kvctl cluster export)"

say "too few machines"
expect 0 kvctl node label 3 c
expect 0 kvctl node even --timeout 60s
await 60 status_is "$warned"
expect 0 kvctl node label 3 b

say "an added partition; its buckets need not arrive"
kvctl partition add --yes --timeout 120s >/dev/null 2>&1 &
adding=$!
await 60 status_is '.groups | length == 3'
kill "$adding" 2>/dev/null
wait "$adding"
await 60 status_is ".groups |= .[2:] | $apart"
done_
