#!/usr/bin/env bash
# kvcalls gets an answer to each call of each load, in every mode.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

start --nodes 1 --partitions 1
use_procedures work
for mode in order declared turns verify; do expect 0 kvctl procedures mode "{$mode}" $mode; done
expect 0 kvcalls compute 1 1 "$(status_of '.nodes[0].endpoint')"
same "errors" "" "$err"
has "a load" "| 200 us |" "$out"
done_
