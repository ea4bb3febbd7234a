#!/usr/bin/env bash
# An interactive transaction adds to a total without reading it, in libkv and in kvctl.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

start --nodes 1 --partitions 2
await 60 status_is '.level == .nodes[0].level_max'
expect 0 env KV_ENDPOINTS="$(status_of '.nodes[0].endpoint')" increments

say "kvctl begin"
expect 0 kvctl mput total 1 word x
expect 0 kvctl begin <<<$'incr total\nincr total -5\nget total\ncommit'
same "only the get prints a number" $'-3\nOK' "$out"
expect 0 kvctl begin --encoding hex <<<$'incr 746f74616c 10\ncommit'
expect 2 kvctl begin <<<$'incr total 1.5\ncommit'
expect 4 kvctl begin <<<$'incr total\nincr word\ncommit'
has "the error" "incr of 'word' failed" "$err"
same "the total" 7 "$(kvctl get total)"
done_
