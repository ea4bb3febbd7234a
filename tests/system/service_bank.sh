#!/usr/bin/env bash
# docs/examples/bank.c on three real nodes, which are killed in turn while clients pay: no money is made, each payment happens once, a call
# that waits outlives all of them, and a replay of the log on threads gives the same statements. `make bank` runs it for longer.
. "$(dirname "$0")/lib.sh"

declare -A pids
trap 'kill -9 $(jobs -p) 2>/dev/null; wait 2>/dev/null; finish' EXIT
start --nodes 3 --partitions 1 # for a cluster file with free ports
kvctl cluster stop -q
endpoints="$(grep -o '127.0.0.1:[0-9]*' "$KV_CLUSTER/cluster.yaml" | head -n 3 | paste -s -d ,)"

serve() {
    bank serve "$KV_CLUSTER/cluster.yaml" "$1" "$work/bank-$1" 2>>"$KV_CLUSTER/node-$1/log" &
    pids[$1]=$!
}
crash() { kill -9 "${pids[$1]}"; wait "${pids[$1]}" 2>/dev/null; }
ask() { echo "$*" | bank ask "$endpoints"; }
shows() { [ "$(ask show | cut -d ' ' -f "$1")" -ge "$2" ]; }
for node in 1 2 3; do serve $node; done

say "a call waits for money"
ask owe 7 6 150 >"$work/owed" &
owed=$!
await 60 shows 3 1
await 60 kvctl status --endpoints "$endpoints"
for node in 1 2 3; do crash $node; serve $node; done
same "who brings it" paid "$(ask pay 6 7 60)"
wait $owed
same "who has waited" paid "$(cat "$work/owed")"

say "payments, while nodes die"
payers=()
for payer in 1 2 3 4 5 6; do
    while [ ! -e "$work/enough" ]; do
        KV_SEED=$((KV_SEED + 6))
        { RANDOM=$((KV_SEED + payer)); for _ in {1..200}; do echo "pay $RANDOM $RANDOM $((RANDOM % 50))"; done; } | bank ask "$endpoints" || exit 1
    done >"$work/paid-$payer" &
    payers+=($!)
done
for ((round = 0; round < 3 || SECONDS < ${KV_BANK_SECONDS:-0}; round++)); do
    await 120 shows 2 $(($(ask show | cut -d ' ' -f 2) + 1000))
    same "the sum" 800 "$(ask show | cut -d ' ' -f 1)"
    crash $((round % 3 + 1))
    serve $((round % 3 + 1))
done
touch "$work/enough"
for payer in "${payers[@]}"; do wait "$payer" || complain "a payer got no answer"; done
shown="$(ask show)"
same "sum and payments" "800 $(($(cat "$work"/paid-* | grep -c paid) + 2)) 0" "${shown% *}"
echo "  $round kills; $(sort "$work"/paid-* | uniq -c | xargs)"

say "all replay their logs"
for node in 1 2 3; do crash $node; serve $node; done
same "the statements" "$shown" "$(ask show)"
KV_ENDPOINTS="$endpoints" await 120 status_is '.groups[1].members | length == 3 and (map(.digest) | unique | length == 1)'

say "a node ends in order, though a call waits"
bank ask "$endpoints" <<<"owe 0 1 900" >/dev/null 2>&1 &
await 60 shows 3 1
kill "${pids[1]}"
expect 0 wait "${pids[1]}"
done_
