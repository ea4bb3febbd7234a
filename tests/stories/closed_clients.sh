#!/usr/bin/env bash
# What clients have read does not stay in the state after they have closed.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

backup_is_clean() {
    rm -f "$work/backup"
    kvctl backup "$work/backup" && ! grep -qa "secret-" "$work/backup"
}

start --nodes 3 --partitions 2
yes secret-large | head -c 1000000 >"$work/large"
expect 0 kvctl create --read-files large "@$work/large" --on 1
expect 0 kvctl create small secret-small --on 2
client="${KV_CLIENT_BIN:-$KV_BIN}/kvctl"
for _ in 1 2 3; do expect 0 "$client" txn <<<"get large"; done
expect 0 "$client" txn <<<$'get small\nget large'
expect 4 "$client" cas small wrong new
expect 0 kvctl delete large small
await 20 backup_is_clean
await 20 kvctl status
done_
