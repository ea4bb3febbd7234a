# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# All replicas of a BFT service have set their state aside. The manual's steps bring every
# acknowledged write back.
put() { for key in "$@"; do expect 0 ctl put "$key" "$(printf '%01500d' 0)"; done; }
rows() { ctl scan --limit 100; }
is_pruned() {
    compgen -G 'vault.service/places/vault/*/member-*/data/wal/00000001.seg' || return 0
    for _ in {1..8}; do head -c 1000000 /dev/zero | ctl put filler -; done
    service backup first.kvb
    return 1
}
set_aside() { compgen -G 'vault.service/places/vault/*/*/data/state.wrong'; }
all_have_set_aside() { [ "$(set_aside | wc -l)" = 3 ]; }

write() {
    describe_service
    expect 0 service deploy --anyway
    await 200 is_pruned
    expect 0 ctl delete filler
    expect 0 service backup first.kvb # It makes a checkpoint.
    mapfile -t long < <(printf 'a%0229d\n' {10..170..10})
    put "${long[@]}" z{a..x}
    expect 0 service backup first.kvb
    put "${long[4]}"000000000{1..3}
    record rows rows
    kvctl service backup vault.yaml second.kvb --timeout 3s &>/dev/null
    await 60 all_have_set_aside
    expect 5 kvctl get za --timeout 2s
    expect 0 service stop
    store vault.*
}

check() {
    install_programs
    # shellcheck disable=SC2034 # the manual uses it
    kvd="$KV_BIN/kvd"
    for member in "$work"/vault.service/places/vault/*/member-*; do
        cd "$member" && manual state-wrong
    done
    cd "$work" || exit 1
    expect 0 service deploy
    matches rows rows
    expect 0 service backup second.kvb
    expect 0 service renew
    matches rows rows
    same "states that were set aside again" "" "$(set_aside)"
}
