#!/usr/bin/env bash
# All replicas of a BFT service meet the same trouble: keys that are hard for LMDB, and a start without
# their checkpoints. Nothing is lost, and a checkpoint that was set aside is not removed.
# shellcheck source=tests/service/lib.sh
source "$(dirname "$0")/lib.sh"
describe process 3 "security: none"
deploy
long="$(printf '%0227d' 0)" value="$(printf '%01500d' 0)"

# store KEY...: a backup makes a checkpoint.
store() {
    for key in "$@"; do expect 0 ask put "$key" "$value"; done
    expect 0 service backup backup.kvb --timeout 60s
}
files() { stat -c %i at/vault/*/member-*/data/state/data.mdb; }
halt_all() { for place in a b c; do halt $place kvd; done; }
has_all_rows() { same "$1: rows" 44 "$(ask scan --limit 100 | wc -l)"; }

say "the keys are padded, so LMDB can split a page of short and long ones"
store 0
expect 0 ask delete 0
store
store "$long"{100..116} z{a..x}
before="$(files)"
store "${long}105"000000000{1..3}
store
same "the files, which a refused write would replace" "$before" "$(files)"
has_all_rows "unequal keys"
same "checkpoints that were set aside" "" "$(compgen -G 'at/vault/*/member-*/data/state.wrong')"
[ "$failures" = 0 ] || done_

say "a later trouble does not remove what was set aside"
halt_all
for home in at/vault/*/member-*/data; do
    mv "$home/state" "$home/state.wrong"
    mkdir "$home/state"
    yes | head -c 100000 >"$home/state/data.mdb"
done
service deploy --timeout 1s >/dev/null 2>&1
for home in at/vault/*/member-*/data; do await 60 test -e "$home/state.unreadable" -a -e "$home/state/data.mdb"; done

say "they have run without their checkpoints, which are put back"
halt_all
for home in at/vault/*/member-*/data; do
    rm -r "$home/state"
    expect 0 mv "$home/state.wrong" "$home/state"
done
deploy
has_all_rows "after a start without them"
done_
