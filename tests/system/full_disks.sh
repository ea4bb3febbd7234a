#!/usr/bin/env bash
# A store that has filled its disk: writes are refused with a clear reason, deletes are taken, checkpoints give their room back, and then
# writes are taken again; the node does not end. On tmpfs, ext4, btrfs and a quota of btrfs, as far as this machine can mount them.
source "$(dirname "$0")/lib.sh"

disk="$work/disk" image="$work/image"
mkdir -p "$disk"
trap 'finish 2>/dev/null; umount -l "$disk" 2>/dev/null; rm -rf "$work"' EXIT
export KVD_OPTIONS="--segment-mib 1 --reserve-mib 60 --checkpoint-mib 4"

mount_disk() {
    local kind="$1" size=$2
    case "$kind" in
        tmpfs) mount -t tmpfs -o "size=${size}m" kv-test "$disk" ;;
        quota)
            mount_disk btrfs $((size * 2)) && btrfs quota enable "$disk" && btrfs subvolume create "$disk/limited" &&
                btrfs qgroup limit "${size}M" "$disk/limited"
            ;;
        *)
            rm -f "$image"
            truncate -s "${size}M" "$image" && command -v "mkfs.$kind" && "mkfs.$kind" -q "$image" && mount -o loop "$image" "$disk"
            ;;
    esac >/dev/null 2>&1
}

# What was free in the file of the checkpoint already is given back at first, so it is full when it stays full.
is_full() { low true && kvctl checkpoint --timeout 2s >/dev/null 2>&1; low true && sleep 1 && low true; }

low() { [ "$(kvctl status -o json | jq -c '[.nodes[].no_space] | unique')" = "[$1]" ]; }

filler="$(head -c 100000 /dev/urandom | base64 -w 0 | head -c 100000)"
# write_all FROM TO: values of 100 KB; how many were taken.
write_all() {
    seq "$1" "$2" | awk -v filler="$filler" '{ printf "{\"id\":%d,\"op\":\"put\",\"key\":\"k%d\",\"value\":\"%s\"}\n", $1, $1, filler }' |
        kvctl pipe --timeout "${patience:-2s}" 2>/dev/null | jq -c 'select(.status == "ok")' | wc -l
}

# delete_all TO: how many were neither deleted nor missing.
delete_all() {
    seq 1 "$1" | awk '{ printf "{\"id\":%d,\"op\":\"delete\",\"key\":\"k%d\"}\n", $1, $1 }' |
        kvctl pipe --timeout 20s 2>/dev/null | jq -r 'select(.status != "ok" and .error != "NOT_FOUND") | .error' | wc -l
}

mounted=0
for kind in ${KV_DISKS:-tmpfs ext4 btrfs quota}; do
    mount_disk "$kind" 220 || { echo "skipped: $kind cannot be made or mounted here"; continue; }
    mounted=$((mounted + 1))
    export KV_CLUSTER="$disk/cluster"
    [ "$kind" != quota ] || KV_CLUSTER="$disk/limited/cluster"
    start --nodes 1 --partitions 1
    written=0
    until is_full || [ "$written" -ge 4000 ]; do
        write_all $((written + 1)) $((written + 100)) >/dev/null
        written=$((written + 100))
    done
    say "$kind: full with $written values of 100 KB"
    await 30 low true
    expect_soon 8 NO_SPACE kvctl put more 1 --timeout 1s
    expect 0 kvctl get k1
    same "deletes that were refused" 0 "$(delete_all "$written")"
    await 60 low false
    expect 0 kvctl put more 1
    same "and as much fits again" 100 "$(patience=20s write_all 1 100)"
    same "the node has not ended" 1 "$(grep -c 'serves at' "$KV_CLUSTER/node-1/log")"
    [ "$failures" = 0 ] || done_
    kvctl cluster destroy -q
    await 30 umount "$disk"
done
[ "$mounted" -gt 0 ] || { echo "skipped: no file system can be mounted here"; exit 77; }
done_
