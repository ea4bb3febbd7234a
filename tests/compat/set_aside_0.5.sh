#!/usr/bin/env bash
# All replicas of a BFT service of version 0.5 have set their state aside. The manual's steps bring
# every acknowledged write back.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=tests/operate/manual.sh
. "$(dirname "$0")/../operate/manual.sh"
[ -n "${KV_OWN_NETWORK:-}" ] || skip "it needs a network of its own" # a service has fixed ports
cd "$work" || exit 1
export KV_CLUSTER="$work/vault.kvs"
trap 'cd "$work"; kvctl service destroy vault.yaml --yes -q; finish' EXIT

old() { "$KV_RELEASED/bin/kvctl" "$@"; }
put() { for key in "$@"; do expect 0 old put "$key" "$(printf '%01500d' 0)" --timeout 60s; done; }
contents() { kvctl scan --limit 100 --timeout 60s | cksum; }
is_pruned() {
    compgen -G 'at/vault/*/member-*/data/wal/00000001.seg' || return 0
    for _ in {1..8}; do head -c 1000000 /dev/zero | old put filler - --timeout 60s; done
    old service backup vault.yaml first.kvb --timeout 60s
    return 1
}
all_have_set_aside() { [ "$(compgen -G 'at/vault/*/member-*/data/state.wrong' | wc -l)" = 3 ]; }

printf '%s\n' "service: vault" "kind: process" "faults: 1" "units: none" "places:" >vault.yaml
for i in 0 2 4; do echo "  - {name: p$i, address: '127.0.0.1:740$i', dir: $work/at}"; done >>vault.yaml
expect 0 old service deploy vault.yaml --anyway --timeout 200s
await 200 is_pruned
expect 0 old delete filler --timeout 60s
expect 0 old service backup vault.yaml first.kvb --timeout 60s # it makes a checkpoint
mapfile -t long < <(printf 'a%0229d\n' {10..170..10})
put "${long[@]}" z{a..x}
expect 0 old service backup vault.yaml first.kvb --timeout 60s
put "${long[4]}"000000000{1..3}
expected="$(contents)"
old service backup vault.yaml second.kvb --timeout 3s >/dev/null 2>&1
await 60 all_have_set_aside
expect 5 old get za --timeout 2s
[ "$failures" = 0 ] || done_

expect 0 kvctl service stop vault.yaml
# shellcheck disable=SC2034 # the manual uses it
kvd="$KV_BIN/kvd"
for member in "$work"/at/vault/*/member-*; do
    cd "$member" && manual state-wrong
done
cd "$work" || exit 1
expect 0 kvctl service deploy vault.yaml --timeout 200s
same "the rows" "$expected" "$(contents)"
expect 0 kvctl service backup vault.yaml second.kvb --timeout 60s
expect 0 kvctl service renew vault.yaml --timeout 200s
same "the rows after the upgrade" "$expected" "$(contents)"
same "states that were set aside again" "" "$(compgen -G 'at/vault/*/*/data/state.wrong')"
done_
