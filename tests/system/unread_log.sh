#!/usr/bin/env bash
# A node whose stderr nobody reads keeps serving and auditing, and counts the lines that it drops.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

rest_needs_tls
KV_SECURE=1 start --nodes 1 --partitions 1
expect 0 kvctl cluster stop
mkfifo "$work/pipe"
exec 3<>"$work/pipe"
expect 1 dd if=/dev/zero of="$work/pipe" bs=4096 oflag=nonblock
kvd --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$KV_CLUSTER/node-1/data" 2>&3 &
daemon=$!
trap 'kill -9 $daemon; finish' EXIT
expect 0 kvctl put a 1 --timeout 20s
expect 0 kvctl checkpoint --timeout 20s
expect 0 kvctl audit
has "the audit log" checkpoint "$out"

tells() {
    kvctl checkpoint
    grep -a 'log lines were dropped.* lines=[1-9]' <(dd if="$work/pipe" iflag=nonblock)
}
await 20 tells
done_
