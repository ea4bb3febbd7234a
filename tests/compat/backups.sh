#!/usr/bin/env bash
# backups.sh VERSION: each kvctl backs up the other's nodes, and continues and reads the other's chain.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--segment-mib 1"

old() { PATH="$KV_RELEASED/bin:$PATH" "$@"; }
next=(kvctl backup --keep 9 "$work/series" -o json)
contents() { kvctl scan --limit 9999 --timeout 30s | cksum; }
# restores [old]: the newest backup has what the cluster has.
restores() {
    local expected
    expected="$(contents)"
    local -x KV_CLUSTER="$work/restored"
    expect 0 "$@" kvctl restore "$(printf '%s\n' "$work"/series/* | tail -n 1)" --nodes 1 --timeout 60s
    same "the restored rows" "$expected" "$(contents)"
    expect 0 kvctl cluster destroy
}

say "a chain of version $1 restores"
old start --nodes 1
await 60 status_is .id
expect 0 kvbench run -w put -n 1000 --value-bytes 1000 --load-only
expect 0 old "${next[@]}"
expect 0 kvctl put a 1 --timeout 30s
expect 0 old "${next[@]}"
restores

say "this kvctl continues it from the older nodes, and version $1 restores that"
expect 0 kvctl put b 2 --timeout 30s
expect 0 "${next[@]}"
same "it has read everything" false "$(jq '.received_bytes >= .bytes' <<<"$out")"
restores old

say "after the upgrade, an increment on an older parent transfers only changes"
expect 0 old "${next[@]}"
expect 0 old kvctl cluster stop
start --kvd "$KV_BIN/kvd" --timeout 60s
await 60 status_is '.level == .nodes[0].level_max'
expect 0 kvctl put c 3 --timeout 30s
expect 0 "${next[@]}"
same "it has read little" true "$(jq '.received_bytes < .bytes / 5' <<<"$out")"

say "the older kvctl backs up these nodes, and reads every kind of file that it knows"
expect 0 old "${next[@]}"
expect 0 kvctl backup "$work/full"
expect 0 old kvctl backup check "$work"/series/* "$work/full"
same "increments" 5 "$(grep -c incremental <<<"$out")"
restores
expect 0 kvctl keygen backup "$work/key"
expect 0 kvctl backup "$work/encrypted" --backup-key "$work/key"
expect 0 old kvctl backup check "$work/encrypted" --backup-key "$work/key"
done_
