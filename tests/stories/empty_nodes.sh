#!/usr/bin/env bash
# A node that does not know its cluster yet does not speak for it.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync
[ -z "${KV_SECURE:-}" ] || export KV_IDENTITY="$KV_CLUSTER/keys/user-admin.pem"

start --partitions 2
first=(kvctl --endpoints "$(status_of '.nodes[0].endpoint')")
empty() { for node; do kvctl cluster kill -q "$node" && rm -r "$KV_CLUSTER/node-$node/data"; done; }
is_waiting() { [[ "$("${first[@]}" status)" == *"node 1: it has no data"* ]]; }

say "an empty node that its peers do not reach leaves the answers to them"
total="$(status_of '.groups | length')" # With the oracle, that is one more than the partitions.
expect 2 kvctl partition add 1 --partitions "$total"
for wanted in "$total" "$total" 1; do
    expect 0 kvctl partition add --partitions "$wanted" --yes --timeout 60s
    same "partitions after asking for $wanted" "$total" "$(grep -c serving <<<"$out")"
done
has "a total that is too low" "partition retire" "$err"
empty 1
printf '%s cut_in cut_out\n' 2 3 >"$work/faults"
KV_LINK_FAULTS="$work/faults" kvctl cluster restart 1 --timeout 1ms 2>/dev/null
await 30 is_waiting
expect_soon 9 "3 partitions" "${first[@]}" status
expect 0 "${first[@]}" node list --timeout 30s
expect 0 "${first[@]}" user list --timeout 30s
# shellcheck disable=SC2046 # each number is a word
expect 0 "${first[@]}" mput $(seq 3000) --timeout 30s

say "while a new cluster waits for its last founder, it is unavailable and not too old"
empty 1 2 3
kvctl cluster restart 1 2 --timeout 1ms 2>/dev/null
await 30 is_waiting
for words in "node list" "node resize 3" "user list" "leader prefer 1" "delete --prefix a --atomic" "mput $(seq -s ' ' 3000)"; do
    # shellcheck disable=SC2086
    expect_soon 5 "connection refused" "${first[@]}" $words --timeout 500ms
    [[ "$err" != *upgrade* ]] || complain "${words:0:20}: $err"
done
expect_soon 9 bootstrap "${first[@]}" doctor
[[ "$out" != *"kvctl upgrade"* ]] || complain "doctor: $out"

say "commands that wait for it succeed, and resize waits without a limit"
"${first[@]}" node resize 3 2>"$work/resize" >/dev/null &
resize=$!
waiters=()
for words in "user list" "mput $(seq -s ' ' 3000)" "delete --prefix a --atomic"; do
    # shellcheck disable=SC2086
    "${first[@]}" $words --timeout 60s >/dev/null &
    waiters+=($!)
done
await 30 grep "has not started" "$work/resize"
expect 0 kvctl cluster restart 3 --timeout 60s
for pid in $resize "${waiters[@]}"; do expect 0 wait "$pid"; done
done_
