#!/usr/bin/env bash
# kvd check rejects every directory that kvd refuses for a damaged IDENTITY or DIRECTORY, and names
# the cluster id. A new local cluster starts whatever identity file the environment names.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

start --nodes 1 --partitions 1
expect 0 kvctl partition add --yes --timeout 120s
expect 0 kvctl put a 1
expect 0 kvctl backup "$work/a.kvb"
id="$(kvctl status --timeout 30s | sed -n 's/.*cluster id //p')"
expect 0 kvctl cluster stop
data="$KV_CLUSTER/node-1/data"

say "kvd check names the cluster id that kvctl status shows"
expect 0 kvd check "$data"
has "the id" "cluster id $id," "$out"
has "the other number" "(hash of its name)" "$out"

for file in IDENTITY DIRECTORY; do
    say "a damaged $file stops kvd, and kvd check says so"
    cp "$data/$file" "$work/intact"
    printf 'damage' | dd of="$data/$file" bs=1 seek=10 conv=notrunc status=none
    expect 65 kvd --config "$KV_CLUSTER/cluster.yaml" --node 1 --dir "$data"
    expect 65 kvd check "$data"
    has "the reason" "$file: damaged" "$out"
    cp "$work/intact" "$data/$file"
done

say "a restore ignores the identity file of the old cluster"
expect 0 kvctl keygen
mv "$KV_CLUSTER/keys" "$work/keys"
expect 0 kvctl cluster destroy
expect 0 env KV_IDENTITY="$work/keys/user-admin.pem" kvctl restore "$work/a.kvb" --nodes 1
has "the note" "unset KV_IDENTITY" "$err"
expect 0 kvctl get a
expect 0 kvctl cluster destroy

say "a node that was left out of a restore with an added partition gets its data from the others"
KV_SECURE='' start --nodes 4 --partitions 2
kvctl cluster kill 1 2 3 4 -q
rm -r "$KV_CLUSTER"/node-*/data
sed -i '/^groups:/,$d' "$KV_CLUSTER/cluster.yaml"
printf 'groups:\n  - {id: 0, members: [1, 2, 3]}\n  - {id: 1, members: [1, 2, 3]}\n  - {id: 2, members: [4]}\n' >>"$KV_CLUSTER/cluster.yaml"
for node in 2 3 4; do
    expect 0 kvd restore --config "$KV_CLUSTER/cluster.yaml" --node $node --dir "$KV_CLUSTER/node-$node/data" "$work/a.kvb"
done
kvctl cluster restart 1 2 3 -q --timeout 1ms 2>/dev/null # without node 4 the cluster gets no id
await 60 grep "group 1: installed a snapshot" "$KV_CLUSTER/node-1/log"
expect 0 kvctl cluster restart 4 --timeout 60s
expect 0 kvctl get a --timeout 30s
done_
