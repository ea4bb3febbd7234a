#!/usr/bin/env bash
# The manual's procedures decline what is not a whole number, and lose no money. Their header also
# serves C++, and a directory that has an older one.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
call() { kvctl call --timeout 60s "$@"; }
most=9223372036854775807

start --nodes 1 --partitions 1
use_procedures examples
use_procedures borrowing
cd "$work" || exit 1

# declines WHY ANN BOB MONEY
declines() {
    expect 0 kvctl mput -- '{bank}ann' "$2" '{bank}bob' "$3" '{shop}bob' "$3"
    expect 4 call '{bank}' transfer "ann bob $4"; has "a transfer of ${*:2}" "$1" "$err"
    same "values in the refusal" 0 "$(grep -c 'current value' <<<"$err")"
    expect 4 call '{bank}' pay "ann {shop}bob $4" --borrow '{shop}bob'; has "a payment of ${*:2}" "$1" "$err"
    same "what ann has" "$2" "$(kvctl get '{bank}ann')"
}

say "a text is a number as a whole, or the call is declined"
for money in 5.99 1,000 5x 0x10 - 1e3 9223372036854775808 -9223372036854775809 99999999999999999999; do
    declines "not a whole number" 2000 20 "$money"
done
declines "not a whole number" 100.75 20 5
declines "not a whole number" 100 20.50 5
declines "not a whole number" 100 "" 5
declines "not enough" 100 20 -9223372036854775808

say "so is a sum that does not fit"
declines "out of range" 100 $most 1
expect 4 call '{bank}' total; has "a total" "out of range" "$err"
expect 0 kvctl put '{bank}ann' $most
expect 0 call '{bank}' transfer "ann new $most"; same "what is left" 0 "$out"
same "a new row" $most "$(kvctl get '{bank}new')"

say "a first procedure builds beside the header of an earlier release, which stays"
echo '#error "an earlier release"' >kv_procedure.h
expect 0 kvctl procedures new first
expect 0 bash -ec "$out"; same "its answer" 5 "${out##*$'\n'}"
expect 0 grep earlier kv_procedure.h
expect 4 call '{demo}' first 1.5
expect 0 call '{demo}' -- first -2; same "a negative number" 3 "$out"

if command -v c++ >/dev/null; then
    say "and as C++"
    rm kv_procedure.h
    expect 0 kvctl procedures new second
    echo 'kv_text whole(kv_call *call) { return kv_call_get_key(call, "{a}b"); }' >>second.c
    expect 0 c++ -std=c++11 -pedantic -Wall -Wextra -Werror -shared -fPIC -o "$KV_CLUSTER/procedures/second.so" -x c++ second.c
    expect 0 kvctl procedures use second
    expect 0 call '{demo}' second 4; same "its answer" 7 "$out"
fi
done_
