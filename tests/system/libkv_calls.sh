#!/usr/bin/env bash
# libkv names the cause of each failure, fits an event loop, and keeps each key's order.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
top="$(dirname "$0")/../.."

start --nodes 1 --partitions 2
http="$(sed -n 's/^http //p' "$work/out")"
endpoints="$(status_of '.nodes[0].endpoint')"
expect 0 libkv_calls "$endpoints"

say "that program calls every public function that has a status"
for name in $(cc -E -P -x c "$top/client/lib/kv.h" | grep -oP '^kv_status \Kkv_\w+'); do
    expect 0 grep -qw "$name" "$top/tests/system/libkv_calls.c"
done

say "the example of an event loop"
expect 0 event_loop "$endpoints" job
same "its changes" $'new in partition 1\nlocked in partition 2\nguarded in partition 2' "$out"

say "both pipes let a read see exactly the writes before it"
for i in {1..100}; do
    printf '{"op":"put","key":"k","value":"%s"}\n{"op":"get","key":"k","id":1}\n' "$i"
done >"$work/lines"
values() { jq -r 'select(.id == 1) | .result'; }
same "kvctl" "$(seq 100)" "$(kvctl pipe --timeout 60s <"$work/lines" | values)"
same "HTTP" "$(seq 100)" "$(curl -sS --noproxy '*' --json "@$work/lines" "$http/v1/pipe" | values)"
same "kvctl --ordered" "$(seq 100)" "$(kvctl pipe --ordered --timeout 60s <"$work/lines" | values)"
differs() { [ "$(values)" != "$(seq 100)" ]; }
expect 0 differs < <(kvctl pipe --no-ordered --timeout 60s <"$work/lines")
expect 0 differs < <(curl -sS --noproxy '*' --json "@$work/lines" "$http/v1/pipe?ordered=false")

say "a node that the groups can spare does not hide a wait for a lock"
expect 0 kvctl cluster destroy
start --nodes 3 --partitions 1
endpoints="$(status_of '[.nodes[].endpoint] | reverse | join(",")')"
expect 0 kvctl cluster kill 3
expect 0 kvctl put awake 1 --timeout 60s
expect 0 libkv_calls '*names_the_lock' "$endpoints"
done_
