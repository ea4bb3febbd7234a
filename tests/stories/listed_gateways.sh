#!/usr/bin/env bash
# The status page and 'kvctl top' list each running gateway once, whatever it serves.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

# lists KINDS: the first listener of each gateway, on the page of node 2.
lists() {
    [ "$(curl -fsS "$page/status.json" | strict_jq -r '.tables.gateways[].listeners' | cut -d ' ' -f 1 | sort | xargs)" = "$1" ]
}

start --partitions 1
page="$(status_of '.nodes[1].monitor')"
kvgate --http 127.0.0.1:0 >"$work/addresses" &
other=$!
await 60 lists "http redis"
has "top" "$(cat "$work/addresses")" "$(kvctl top --interval 1ms --timeout 30s)"

say "a gateway that has stopped leaves the list, and the other stays although a node is down"
expect 0 kvctl cluster kill 1
kill -KILL "$other"
await 60 lists redis
done_
