#!/usr/bin/env bash
# A bank as a procedure, in every mode, while nodes are killed and its bucket changes its home: each audit has the same sum, and in the end
# each account has exactly what the answers say. `make bank` runs it for longer.
. "$(dirname "$0")/lib.sh"
trap 'touch "$work/enough"; wait; finish' EXIT
export KVD_OPTIONS="--checkpoint-mib 1"
accounts=('{bank}'{0..9}) modes=(turns verify declared auto)
start --nodes 3 --partitions 2
use_procedures examples
# shellcheck disable=SC2046 # words are wanted
expect 0 kvctl mput $(printf '%s 100 ' "${accounts[@]}")

orders() {
    awk -v seed="$1" 'BEGIN { srand(seed); for (i = 0; i < 500; i++) {
        from = int(rand() * 10); to = int(rand() * 10); order = from " " to " " 1 + int(rand() * 30)
        printf "{\"id\":\"%s\",\"op\":\"call\",\"tag\":\"{bank}\",\"procedure\":\"transfer\",\"argument\":\"%s\"%s}\n", order, order,
            seed % 2 ? ",\"keys\":[\"" from "\",\"" to "\"]" : "" } }'
}
while [ ! -e "$work/enough" ]; do KV_SEED=$((KV_SEED + 1)); orders $KV_SEED | kvctl pipe --no-ordered --timeout 300s; done >"$work/answers" &
while [ ! -e "$work/enough" ]; do
    kvctl mget "${accounts[@]}" --timeout 300s | awk '{ sum += $2 } END { print sum }'
done >"$work/audits" &
has_answers() { [ "$(wc -l <"$work/answers")" -ge "$1" ]; }

for ((round = 0; round < 4 || SECONDS < ${KV_BANK_SECONDS:-0}; round++)); do
    await 120 kvctl procedures mode '{bank}' "${modes[round % 4]}"
    await 120 has_answers $(($(wc -l <"$work/answers") + 2000))
    if [ $round = 5 ]; then # it takes too long for the short run
        expect 0 kvctl partition retire "$(kvctl where '{bank}0' -o json | jq '.result[0].partition')" --timeout 600s
    fi
    expect 0 kvctl cluster kill $((round % 3 + 1))
    expect 0 kvctl cluster restart $((round % 3 + 1)) --timeout 120s
done
touch "$work/enough"
wait
same "the sums" 1000 "$(sort -u "$work/audits")"
same "the answers" "DECLINED ok" "$(jq -r '.error // .status' "$work/answers" | sort -u | xargs)"
same "the accounts" "$(jq -r 'select(.status == "ok").id' "$work/answers" |
    awk '{ has[$1] -= $3; has[$2] += $3 } END { for (i = 0; i < 10; i++) print 100 + has[i] }')" "$(kvctl mget "${accounts[@]}" | cut -f 2)"
echo "  $(wc -l <"$work/answers") calls, $(wc -l <"$work/audits") audits, $round kills"
await 120 kvctl status
done_
