#!/usr/bin/env bash
# No interactive transaction starves, and a turn delays only the writers of its keys.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

start --nodes 2 --replicas 1 --partitions 2 --tags
await 60 status_is '.level == .nodes[0].level_max'
expect 0 kvctl mput alice 0 bob 0
same "the keys' partitions" $'alice\t1\nbob\t2' "$(kvctl where alice bob)"
expect 0 env KV_ENDPOINTS="$(status_of '.nodes[0].endpoint')" turns
done_
