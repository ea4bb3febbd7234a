#!/usr/bin/env bash
# A cluster of the released version opens unchanged, and is closed while a bank runs: no command fails.
. "$(dirname "$0")/lib.sh"
old="$KV_RELEASED/bin"
KV_SECURE='' start --kvd "$old/kvd"
endpoint="$(status_of '.nodes[0].endpoint | ltrimstr("tcp://")')"
expect 0 "$old/kvctl" put a 1
expect_soon 5 "upgrade it" kvctl cluster secure --timeout 1s
expect 0 kvctl cluster restart 1 2 3
await 20 status_is '.healthy and .level == .nodes[0].level_max'
expect 0 "$old/kvctl" get a

say "closing"
kvbench bank --accounts 40 --clients 4 --moves 20 --seconds 120 --timeout 30s -o json >"$work/bank.json" &
banker=$!
commands='[.groups[].members[].commands] | add'
await 20 status_is "$commands > 300"
expect 0 kvctl cluster secure --timeout 60s
await 30 status_is "$commands > $(status_of "$commands") + 1000"
expect 0 kill $banker
expect 130 wait $banker
expect 0 jq -e '.correct and .transfers.ok > 0 and .client.answered == .client.submitted' "$work/bank.json"

say "released programs are told why"
expect 7 "$old/kvctl" --endpoints "$endpoint" get a
has "reason" "closed to those without a key" "$err"
expect 0 kvctl get a
done_
