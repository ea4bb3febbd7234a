#!/usr/bin/env bash
# service.sh VERSION: a BFT service of that release is renewed replica by replica, and fails no command
# of that release's client. Its client file and receipts stay valid.
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$work" || exit 1
export KV_CLUSTER="$work/vault.kvs"
trap 'touch enough; wait; kvctl service destroy vault.yaml --yes -q; finish' EXIT
old() { "$KV_RELEASED/bin/kvctl" "$@"; }
printf '%s\n' "service: vault" "kind: process" "faults: 1" "security: keys" "places:" >vault.yaml
for i in 1 2 3; do echo "  - {name: p$i, address: '127.0.0.$((i + 1)):7400'}" >>vault.yaml; done
expect 0 old service deploy vault.yaml --anyway --timeout 200s
head -c 500000 /dev/zero | tr '\0' x >large
expect 0 kvctl --timeout 60s put --read-files large @large
expect 0 old --timeout 60s put kept 1
old --timeout 60s get --receipt kept >receipt
while [ ! -e enough ]; do old --timeout 120s incr n || echo failed; done >counted &
counter=$!

# agree: a key expires, and both versions of kvctl back up what the replicas have.
agree() {
    expect 0 kvctl service backup vault.yaml before.kvb
    expect 0 old --timeout 60s put brief 1 --ttl 500ms
    expect 0 old --timeout 60s txn <<<$'get large\nput seen 1'
    await 120 exits 3 kvctl --timeout 60s get brief
    expect 0 old service backup vault.yaml after.kvb
    same "the large answers that a closed session has left" 0 $((($(stat -c %s after.kvb) - $(stat -c %s before.kvb)) / 400000))
}

for place in p1 p2 p3; do
    say "the replica of $place is renewed"
    await 200 kvctl service renew vault.yaml $place
    agree
done
await 120 old service status vault.yaml
await 200 kvctl service deploy vault.yaml
expect 0 kvctl service verify receipt
old --timeout 60s get --receipt seen >receipt
expect 0 old service verify receipt
touch enough
wait $counter
same "the counter" "$(seq "$(wc -l <counted)")" "$(cat counted)"
expect 1 grep -r --include='*.log' ALARM vault.service/places

say "the old kvctl restores what is salvaged, also from a directory of $1"
expect 0 kvctl service stop vault.yaml
for directory in vault.service/places/vault/p3/{old-1-*,member-4}/data; do
    rm -f saved.kvb
    expect 0 kvctl salvage saved.kvb "$directory" <<<"lose data of group 1"
    expect 0 old restore saved.kvb --dir copy --nodes 1 --timeout 120s
    expect 0 old --cluster copy --timeout 60s get seen
    expect 0 old cluster destroy --dir copy --yes
done
done_
