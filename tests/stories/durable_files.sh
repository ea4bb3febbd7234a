#!/usr/bin/env bash
# Whatever a command has created is durable when it exits with 0: the bytes, and every name.
# Tests FI3 of file.h.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
[ -f "$KV_BIN/libsync_shim.so" ] || skip "a build with a sanitizer cannot preload a library"
rest_needs_tls

export SYNC_SHIM="$work/synced"
export KV_CLUSTER="$work/made/cluster" XDG_CONFIG_HOME="$work/home/config"
mkdir "$work"/{made,home,at}
cd "$work/made" || exit 1

# What a power failure could lose. Logs, locks and the files of running nodes come and go.
unsynced() {
    find "$work"/{made,home,at} \( -path '*/data/*' -o -type s -o -name '*log' -o -name '*.pid' -o -iname '*lock' \
        -o -name lock.mdb \) -prune -o -printf '%d %y %i %s %h %f\n' |
        awk 'FNR == NR { synced[$0]; next }
             { path = $5 "/" $6; inode[path] = $3 }
             $1 > 0 && !(("name " inode[$5] " " $3 " " $6) in synced) { print "name of " path }
             $2 == "f" && $4 > 0 && !(("data " $3 " " $4) in synced) { print "bytes of " path }' "$SYNC_SHIM" -
}
shimmed() { LD_PRELOAD="$KV_BIN/libsync_shim.so" "$@"; }
durable() {
    expect 0 shimmed "$@"
    same "after $*" "" "$(unsynced | xargs)"
}

touch "$SYNC_SHIM"
durable kvctl cluster start --nodes 1 --partitions 1
durable kvctl put key value
durable kvctl export rows.jsonl
durable kvctl export rows.jsonl
durable kvctl keygen backup backup.key
durable kvctl backup one.kvb
durable kvctl backup --keep 2 series
durable kvctl procedures new sample
durable kvctl cluster layout machines 1 one two three --partitions 1
durable kvctl keygen --cluster machines
durable kvbench bank --seconds 1 --history history
durable kvctl cluster add-node
durable kvctl cluster secure
durable kvctl cluster stop
durable kvctl salvage saved.kvb cluster/node-*/data
durable kvd restore --config machines/cluster.yaml --node 1 --dir restored saved.kvb
expect 0 kvctl cluster destroy -q
durable kvctl restore saved.kvb --nodes 1 --secure --timeout 60s

if [ -n "${KV_OWN_NETWORK:-}" ]; then # so these ports are free
    say "a service, here and at its places"
    mkdir "$work/code" && cp "$KV_BIN/procedures/examples.so" "$work/code"
    printf '%s\n' "service: vault" "kind: process" "faults: 1" "units: none" "procedures: $work/code" "places:" >vault.yaml
    for i in 0 2 4; do echo "  - {name: p$i, address: '127.0.0.1:740$i', dir: $work/at}"; done >>vault.yaml
    shimmed sync vault.yaml .
    durable kvctl service deploy vault.yaml --anyway --timeout 120s
    durable kvctl service backup vault.yaml vault.kvb --timeout 60s
    expect 0 kvctl service destroy vault.yaml --yes
fi

say "a sync that fails is no success, but a file system need not support one for directories"
SYNC_SHIM_ERRNO=5 expect 1 shimmed kvctl export failed.jsonl
has "the cause" "Input/output error" "$err"
SYNC_SHIM_ERRNO=22 expect 0 shimmed kvctl export unsupported.jsonl

say "a close that fails is no success, and leaves the earlier file"
unclosed() {
    SYNC_SHIM_CLOSE=/mount/ expect 1 shimmed "$@"
    has "the cause for $*" "Input/output error" "$err"
}
export_to_stdout() { kvctl export >mount/stdout; }
recorded="$(status_of .last_backup_us)"
mkdir mount && cd mount && echo earlier | tee one.kvb >rows.jsonl
unclosed kvctl backup one.kvb
unclosed kvctl backup --keep 2 series
unclosed kvctl export rows.jsonl
unclosed kvctl keygen backup backup.key
unclosed kvctl procedures new sample
unclosed kvctl cluster layout machines 1 one two three
same "the files" "./one.kvb ./rows.jsonl" "$(find . -type f | sort | xargs)"
same "their contents" "earlier earlier" "$(cat one.kvb rows.jsonl | xargs)"
same "the time of the last backup" "$recorded" "$(status_of .last_backup_us)"
cd .. && unclosed export_to_stdout
done_
