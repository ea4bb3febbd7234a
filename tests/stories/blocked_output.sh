#!/usr/bin/env bash
# An export and a scan keep their snapshots while their output blocks, for longer than the nodes
# keep a snapshot that nobody reads.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

start --nodes 1 --partitions 2
expect 0 kvbench run -w put -n 5000 --value-bytes 200 --load-only
exec {exported}< <(kvctl export --timeout 30s) {scanned}< <(kvctl scan --snapshot --encoding base64 --timeout 30s)
expect 0 read -r -u "$exported"
expect 0 read -r -u "$scanned"

expect 0 kvctl snapshot open --timeout 30s # later, and never read
monitor="$(status_of '.nodes[0].monitor')"
# Ten requests a second for a minute would cost more than all the rest.
one_is_dropped() { curl -s --noproxy '*' --rate 1/s "$monitor"/metrics{,} | grep -E '^kv_group_snapshots_expired_total.* [1-9]'; }
await 200 one_is_dropped
same "the rest of the export" 4999 "$(wc -l <&"$exported")"
same "the rest of the scan" 4999 "$(wc -l <&"$scanned")"
done_
