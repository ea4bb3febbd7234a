#!/usr/bin/env bash
# A write that waits for a lock precedes a LOCK that closely follows the UNLOCK [LW6].
# shellcheck disable=SC2317 # await calls the function
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT

is_held_back() { kvctl top --count 1 --interval 50ms -o json | jq -e '.tables.groups[1].waiting > 0'; }

start --partitions 1 --zones a,b,c --delay 50ms
expect 0 kvctl leader prefer 1
for group in 0 1; do await 60 kvctl leader transfer "$group" --to 1; done
token="$(kvctl lock k --ttl 1h)"
kvctl pipe --timeout 5m <<<'{"op":"put","key":"k","value":"waited"}' >/dev/null &
await 30 is_held_back
same "the next holder's read" OK "$(story_lock_again "$(status_of '.nodes[0].endpoint')" "${token%.*}" "${token#*.}")"
done_
