#!/usr/bin/env bash
# [history.md, H7] A history that fills the disk gives way to writes, and begins again when there is room.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

disk="$work/disk"
mkdir "$disk"
mount -t tmpfs -o size=220m kv-test "$disk" || skip "tmpfs cannot be mounted here"
trap 'finish 2>/dev/null; umount -l "$disk"; rm -rf "$work"' EXIT
# A dropped history frees its space with the next checkpoint, for which an idle node waits 60 s by default.
export KVD_OPTIONS="--segment-mib 1 --reserve-mib 60 --checkpoint-mib 4 --checkpoint-seconds 2" KV_CLUSTER="$disk/cluster"
start --nodes 1 --partitions 1
expect 0 kvctl keep-history '' --for 1d
oldest="${out##* }"
head -c 500000 /dev/urandom >"$work/value"

say "300 MB of changes to one key fit"
for _ in $(seq 300); do await 30 kvctl put --read-files key "@$work/value"; done
expect 8 kvctl get key --at "$oldest"

say "other files take the room"
fallocate -l "$(($(df --output=avail -m "$disk" | tail -1) - 40))M" "$disk/other"
await 60 eval '{ kvctl status || true; } | grep "dropped its history"'
expect 0 kvctl freeze key
expect 7 kvctl delete key
expect 0 kvctl freeze key --off
expect 0 kvctl keep-history '' --for 2d
rm "$disk/other"
await 60 eval 'kvctl keep-history | grep "complete since"'
expect 0 kvctl put key small
same "the new history" small "$(kvctl history key | cut -f4)"
done_
