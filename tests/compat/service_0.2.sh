#!/usr/bin/env bash
# A BFT service of 0.2 keeps its data, client file and receipts through a rolling renewal, and fails no command of a client of 0.2.
# Its new features begin only when all replicas are new.
. "$(dirname "$0")/../system/lib.sh"
[ -x "${KV_RELEASED:-}/bin/kvcounter" ] || { echo "skipped: the release is not built; that needs a clone with history"; exit 77; }
cd "$work" || exit 1
export KV_CLUSTER="$work/vault.kvs"
trap 'touch enough; wait; kvctl service destroy vault.yaml --yes -q; finish' EXIT
old() { "$KV_RELEASED/bin/kvctl" "$@"; }
printf '%s\n' "service: vault" "kind: process" "faults: 1" "security: keys" "places:" >vault.yaml
for i in 1 2 3; do echo "  - {name: p$i, address: '127.0.0.$((i + 1)):7400'}" >>vault.yaml; done
expect 0 old service deploy vault.yaml --anyway --timeout 200s
cp vault.kvs old.kvs
export KV_CLUSTER="$work/old.kvs"
expect 0 old --timeout 60s put kept 1
old --timeout 60s get --receipt kept >receipt
while [ ! -e enough ]; do old --timeout 120s incr n || echo failed; done >counted &
counter=$!

say "an old replica is restarted for its new certificate"
expect 0 kvctl keygen node 2 --days 5 --cluster vault.service
await 200 kvctl service deploy vault.yaml
await 120 kvctl service status vault.yaml

say "old and new replicas agree, and refuse what is new"
for place in p1 p2; do
    await 200 kvctl service renew vault.yaml $place
    expect 7 kvctl --timeout 60s put t 1 --ttl 1h
done
expect_soon 4 "version 0.2" kvctl service backup vault.yaml vault.kvb
{ cat vault.yaml; echo "threads: 2"; } >more.yaml
expect_soon 4 "were not applied" kvctl service deploy more.yaml

say "the last renewal turns it on"
await 200 kvctl service renew vault.yaml p3
expect 0 old --timeout 60s put t 1 --ttl 1h
expect 0 kvctl service backup vault.yaml vault.kvb
expect 0 kvctl --timeout 60s service receipt kept proof
expect 0 kvctl service verify receipt
old --timeout 60s get --receipt kept >receipt
expect 0 old service verify receipt
expect 4 kvctl service renew vault.yaml p1 --kvd "$KV_RELEASED/bin/kvd"
has "the reason" "version 0.2" "$err"
touch enough
wait $counter
same "the counter" "$(seq "$(wc -l <counted)")" "$(cat counted)"
expect 1 grep -r --include='*.log' --exclude-dir=member-5 ALARM vault.service/places
done_
