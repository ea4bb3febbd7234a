#!/usr/bin/env bash
# The first 'move --tag' waits for a retirement that holds a tag's bucket, and then succeeds.
# shellcheck disable=SC2317 # await calls the function
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
trap 'jobs -p | xargs -r kill 2>/dev/null; finish' EXIT
export KVD_OPTIONS=--unsafe-no-sync

has_one_bucket() { [ "$(kvctl partition list -o json | jq '.result[0].buckets')" = 1 ]; }

start_without_tags --nodes 1 --partitions 3
# The key that is only a tag is in that tag's bucket, so its lock keeps the bucket where it is.
for tag in $(seq -f '{t%g}' 100); do
    kvctl put "$tag" 1 -q && [ "$(kvctl where -q "$tag")" = 1 ] && break
done
for i in $(seq 9); do expect 0 kvctl put "$tag$i" 1; done
token="$(kvctl lock "$tag" --ttl 1h -q)"
kvctl partition retire 1 --timeout 200s >/dev/null 2>&1 &
retire=$!
await 60 has_one_bucket

kvctl move --tag '{other}' --to 2 --yes --timeout 200s >/dev/null 2>"$work/move" &
move=$!
await 60 grep -q -e "waiting for a retired partition" -e "no such partition" "$work/move"
expect 0 kvctl unlock "$token"
expect 0 wait "$move"
expect 0 wait "$retire"
same "the tag's keys" 10 "$(kvctl scan --prefix "$tag" --count-only)"
done_
