#!/usr/bin/env bash
# A leader and a follower stay within the memory formula, however long a scrub waits for the disk.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
[ -f "$KV_BIN/libscrub_shim.so" ] || skip "a sanitizer allows no preloading"
export KVD_OPTIONS="--write-buffer-mib 64 --scrub-seconds 1 --unsafe-no-sync --keep-leaders"
formula_mib=192

puts() { kvbench run -w put --value-bytes 100000 -n 20 -c 16 "$@" >/dev/null; }
mib() { awk '/^RssAnon/ { print int($2 / 1024) }' "/proc/$(cat "$KV_CLUSTER/node-$1/pid")/status"; }

dd if=/dev/zero of="$work/direct" bs=4096 count=1 oflag=direct status=none || skip "there is no O_DIRECT"
LD_PRELOAD="$KV_BIN/libscrub_shim.so" start --nodes 2 --replicas 2 --partitions 1
lead 1 --to 1
empty="$(mib 1)"
expect 0 puts --load-only
for node in 1 2; do
    expect 0 kvctl checkpoint --timeout 60s
    exec 3<"$KV_CLUSTER/node-$node/data/state/1/data.mdb"
    flock 3
    await 30 grep -e "-> FLOCK .*:$(stat -Lc %i /dev/fd/3) " /proc/locks
    puts --no-load --operations 5000 --seconds 8 --timeout 3s 2>/dev/null
    say "node $node has $(mib "$node") MiB, and had $empty when it was empty"
    ! is_timed || expect 0 test $(($(mib "$node") - empty)) -le "$formula_mib"
    exec 3<&-
    expect 0 puts --no-load --operations 100 --timeout 60s
done
done_
