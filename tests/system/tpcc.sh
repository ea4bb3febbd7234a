#!/usr/bin/env bash
# kvbench tpcc runs its mix, explains a user's slips, and finds planted damage.
. "$(dirname "$0")/lib.sh"

small=(--warehouses 3 --customers 30 --items 100)
w='{tpcc.1}'

# run_until KEY OPTION...: starts a run, and returns when that has written the key.
run_until() {
    kvbench tpcc --seconds 600 --timeout 60s -o json "${@:2}" >"$work/report" 2>"$work/errors" &
    bench=$!
    await 120 kvctl get "$1"
}

# interrupt CODE: ends that run.
interrupt() {
    kill -TERM "$bench"
    expect "$1" wait "$bench"
    out="$(cat "$work/report")" err="$(cat "$work/errors")"
}

# set_column KEY COLUMN NUMBER
set_column() { expect 0 kvctl put -- "$1" "$(kvctl get "$1" | sed -E "s/[^ ]+/$3/$2")"; }

# repeat_request TABLE: one row of the fourth run gets the request id of another.
repeat_request() {
    local rows
    mapfile -t rows < <(kvctl scan --prefix "$w$1/" | awk '$2 > 4e12 { print $1, $2 }')
    [ "${#rows[@]}" -ge 2 ] || return 1
    set_column "${rows[-1]% *}" 1 "${rows[0]#* }"
}

start_without_tags --nodes 1 --partitions 2

say "it neither enables tags nor overwrites keys that are not its own"
expect 5 kvbench tpcc "${small[@]}"
has "the remedy" "kvctl tags enable" "$err"
expect 0 kvctl tags enable
expect 0 kvctl mput "${w}mine" 1 '{tpcc}other' 2
expect 5 kvbench tpcc "${small[@]}"
has "the key" "${w}mine belongs to no table" "$err"
expect 0 kvctl delete "${w}mine"
expect 2 kvbench tpcc --terminals 251

say "an unfinished load is repeated, with its sizes"
expect 0 kvctl mput '{tpcc.0}setup' '3 30 100 0' "${w}next-order/01" 31
expect 2 kvbench tpcc --warehouses 2
has "the loaded sizes" "${small[*]}" "$err"
run_until "${w}order/01/000000045" --terminals 2
interrupt 130
has "the load" "loading again" "$err"
has "too few partitions" "share a partition" "$err"
same "the tags' partitions" "1 2 1" "$(kvctl where --tags | cut -f2 | xargs)"
same "every kind has committed" 8 "$(jq '[.by_kind[] | select(.committed > 0)] | length' <<<"$out")"
same "the report" true "$(strict_jq -c '.correct and .by_kind.all.failed == 0 and .throughput > 0
    and .log_entries_per_transaction > 0' <<<"$out")"

say "the same data go on with procedures"
run_until "$(printf '%sorder/10/%09d' "$w" $(($(kvctl get "${w}next-order/10") + 3)))" --procedures --terminals 2
interrupt 130
same "calls never abort" true "$(strict_jq -c '.correct and .by_kind.all.failed == 0
    and .by_kind["payment-remote"].committed > 0' <<<"$out")"
expect 4 kvctl call "$w" tpcc-payment nonsense

say "and with the Lua program"
run_until "$(printf '%sorder/10/%09d' "$w" $(($(kvctl get "${w}next-order/10") + 3)))" --lua --terminals 2
interrupt 130
same "Lua calls never abort" true "$(strict_jq -c '.correct and .by_kind.all.failed == 0
    and .by_kind["payment-remote"].committed > 0' <<<"$out")"

say "a later run finds a lost and a doubled order and payment, although all sums are right"
run_until "$(printf '%sorder/10/%09d' "$w" "$(kvctl get "${w}next-order/10")")"
await 60 repeat_request order
await 60 repeat_request history
interrupt 1
has "the data are kept" "continuing with the data" "$err"
for kind in new-order payment; do
    same "a lost $kind" 1 "$(grep -cE "$kind [0-9]+ was acknowledged, but is lost" <<<"$err")"
    same "a doubled $kind" 1 "$(grep -cE "$kind [0-9]+ took effect more than once" <<<"$err")"
done
same "nothing else" "[false,4]" "$(jq -c '[.correct, .violations]' <<<"$out")"

say "each rule finds its damage"
set_column "${w}district-paid/01" 1 7
set_column "${w}next-order/02" 1 999999
set_column "${w}order/03/000000005" 6 0
set_column "${w}account/04/0001" 1 7
set_column "${w}account/04/0002" 3 0
set_column "${w}line/05/000000001/01" 4 7
set_column "${w}stock/000001" 2 -7
expect 0 kvctl delete "${w}line/06/000000001/01" "${w}item/000002"
expect 1 kvbench tpcc --seconds 0
has "the verdict" "check: FAILED" "$out"
while read -r finding; do has "a finding" "$w$finding" "$err"; done <<'END'
warehouse-paid differs from the sum of its districts
district-paid/01 differs from the history
order/02/000999999 breaks the sequence
order/03/000000006 was delivered before an older order
order/03/000000005 must be either delivered or queued
order/03/000000005 was not delivered together with its lines
district/03 has a wrong number of deliveries
account/04/0001 has a balance other than
account/04/0002 has a wrong number of payments
order/05/000000001 has an amount other than
order/06/000000001 has a wrong number of lines
stock/000001 has sold another quantity
item/000002 is missing
END

say "a malformed row ends the run"
expect 0 kvctl put "${w}warehouse" '12 short'
expect 1 kvbench tpcc --seconds 600 --only payment --local
has "the row" "${w}warehouse is malformed" "$err"

say "the advised deletion makes room for other sizes, and spares other keys"
expect 0 kvctl delete --prefix '{tpcc.'
expect 0 kvbench tpcc --warehouses 1 --customers 31 --items 101 --seconds 0
has "the verdict" "check: passed" "$out"
same "the other key" 2 "$(kvctl get '{tpcc}other')"
expect 0 grep -E '^[0-9]+ [a-z]{80}$' <(kvctl get "${w}warehouse")

say "a run ends by itself, and knows its length"
expect 0 timeout 120 kvbench tpcc --seconds 1 --only stock-level --timeout 60s -o json
same "the rate is that of at least a second" true "$(jq '.throughput <= .by_kind.all.count' <<<"$out")"
done_
