#!/usr/bin/env bash
# Below feature level 29, deleting a moved key under its own lock is refused.
# It must not look as if the lock were lost.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

delete_under_lock() {
    local home token
    expect 0 kvctl put "$1" value
    home="$(kvctl where "$1" -o json | jq '[.. | .partition? | numbers][0]')"
    expect 0 kvctl move "$1" --to $((home % 2 + 1))
    token="$(kvctl lock "$1" other --ttl 5m)"
    KV_LOCK_TOKEN="$token" expect 7 kvctl delete "$1"
    has "the reason" "outside its home partition" "$err"
    KV_LOCK_TOKEN="$token" expect 7 kvctl txn <<<"delete $1"
    has "one of several keys" REFUSED "$(kvctl pipe <<<"{\"op\":\"delete\",\"keys\":[\"other\",\"$1\"],\"lock_token\":\"$token\"}" 2>"$work/warned")"
    expect 1 grep "REFUSED.*no such key" "$work/warned"
    KV_LOCK_TOKEN="$token" expect 0 kvctl cas "$1" value other
    expect 0 kvctl unlock "$token"
    KV_LOCK_TOKEN="$token" expect 4 kvctl delete "$1"
    # A client that has taken the lock knows where the key is, so it fails as it submits.
    expect 0 story_placed_delete "$(status_of '.nodes[0].endpoint')" "$1"
    same "the status in libkv" REFUSED "$out"
    expect 0 kvctl delete "$1"
}

KV_LEVEL_MAX=28 start
await 60 status_is '.level >= 19'
say "in a new cluster"
delete_under_lock first

say "after the cluster map has changed"
expect 0 kvctl node label 1 db1
delete_under_lock second
done_
