#!/usr/bin/env bash
# A replica that lacks a procedure file which its log needs gets no vote, and says what to copy.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

lose_disk() {
    expect 0 kvctl cluster kill "$1"
    rm -r "$KV_CLUSTER/node-$1/data"
    kvctl cluster restart "$1" --timeout 200ms >/dev/null 2>&1
}
is_told() { { kvctl status -o json || true; } | grep -F "procedures/$old" | grep -q "its log needs"; }
voters_are() { status_is "[.groups[] | [.members[] | select(.role == \"leader\" or .role == \"follower\")] | length] == $1"; }

start --nodes 3 --partitions 1
use_procedures unruly
expect 0 kvctl call '{a}' count
old="$(basename "$KV_CLUSTER"/node-1/data/procedures/*.so)"
echo "second version" >>"$KV_CLUSTER/procedures/unruly.so"
expect 0 kvctl procedures use unruly
expect 0 kvctl call '{a}' count

say "after a lost disk the oracle's replica votes again, the partition's does not"
lose_disk 3
await 60 is_told
await 60 voters_are '[3, 2]'
expect 0 kvctl call '{a}' count
expect 0 test "$(kvctl status >/dev/null 2>&1; echo $?)" != 0
await 30 voters_are '[3, 2]'

say "the file lets it catch up"
cp "$KV_CLUSTER/node-1/data/procedures/$old" "$KV_CLUSTER/procedures/"
await 60 kvctl status
lead 1 --to 3
expect 0 kvctl call '{a}' count
same "at the new replica" 4 "$out"

say "so does a checkpoint, although the log is kept for replicas that are behind"
rm "$KV_CLUSTER/procedures/$old"
lose_disk 2
await 60 is_told
expect 0 kvctl checkpoint 1
expect 0 kvctl checkpoint 3
await 90 kvctl status
expect 0 grep 'group 1: installed a snapshot' "$KV_CLUSTER/node-2/log"

say "a new node's command names the directory of procedures"
expect 0 kvctl node add 127.0.0.1:1; has "the command" "--procedures DIR" "$out"
done_
