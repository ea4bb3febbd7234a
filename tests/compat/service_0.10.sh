#!/usr/bin/env bash
# BFT replicas of 0.10 agree with new ones, because version 3 of the settings begins only when all are new.
# The kvctl of 0.10 keeps working afterwards, and its kvd cannot join.
. "$(dirname "$0")/../system/lib.sh"
[ -x "${KV_RELEASED:-}/bin/kvcounter" ] || { echo "skipped: the release is not built; that needs a clone with history"; exit 77; }
cd "$work" || exit 1
export KV_CLUSTER="$work/vault.kvs"
trap 'touch enough; wait; kvctl service destroy vault.yaml --yes -q; finish' EXIT
old() { "$KV_RELEASED/bin/kvctl" "$@"; }
printf '%s\n' "service: vault" "kind: process" "faults: 1" "security: keys" "places:" >vault.yaml
for i in 1 2 3; do echo "  - {name: p$i, address: '127.0.0.$((i + 1)):7400'}" >>vault.yaml; done
expect 0 old service deploy vault.yaml --anyway --timeout 200s
head -c 500000 /dev/zero | tr '\0' x >large
expect 0 kvctl --timeout 60s put --read-files large @large
while [ ! -e enough ]; do old --timeout 120s incr n || echo failed; done >counted &
counter=$!

# leaves COUNT: a key expires, and a closed session leaves that many large answers in the state.
leaves() {
    expect 0 kvctl service backup vault.yaml before.kvb
    expect 0 old --timeout 60s put brief 1 --ttl 500ms
    expect 0 old --timeout 60s txn <<<$'get large\nput seen 1'
    await 120 exits 3 kvctl --timeout 60s get brief
    expect 0 old service backup vault.yaml after.kvb
    same "the answers that were left" "$1" $((($(stat -c %s after.kvb) - $(stat -c %s before.kvb)) / 400000))
}

say "old and new replicas agree"
for place in p1 p2; do
    await 200 kvctl service renew vault.yaml $place
    leaves 1
done

say "the last renewal begins the new version, and the old kvctl does not end it"
await 200 kvctl service renew vault.yaml p3
leaves 0
leaves 0
await 120 old service status vault.yaml
await 200 kvctl service deploy vault.yaml
touch enough
wait $counter
same "the counter" "$(seq "$(wc -l <counted)")" "$(cat counted)"
expect 1 grep -r --include='*.log' ALARM vault.service/places

say "an old replica cannot join"
expect 4 kvctl service renew vault.yaml p1 --kvd "$KV_RELEASED/bin/kvd"
has "the reason" "version 0.10 or older" "$err"
"$KV_RELEASED/bin/kvctl" service renew vault.yaml p1 2>/dev/null &
renewer=$!
await 120 grep "the snapshot from .* differs" vault.service/places/vault/p1/member-5/kvd.log
kill $renewer
wait $renewer

say "the old kvctl restores what is salvaged, also from a directory of 0.10"
expect 0 kvctl service stop vault.yaml
for directory in vault.service/places/vault/p3/{old-1-*,member-4}/data; do
    rm -f saved.kvb
    expect 0 kvctl salvage saved.kvb "$directory" <<<"lose data of group 1"
    expect 0 old restore saved.kvb --dir copy --nodes 1 --timeout 120s
    expect 0 old --cluster copy --timeout 60s get seen
    expect 0 old cluster destroy --dir copy --yes
done
done_
