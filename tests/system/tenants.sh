#!/usr/bin/env bash
# A placed tag keeps its present and future keys in its partition, and a prefix moves and goes home.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

twin='{t3066}' # It has the bucket of {acme}.
partitions_of() { kvctl where --prefix "$@" | cut -f2 | sort -u | paste -sd' '; }
is_placed() { [ "$(kvctl where --tags)" = "$1" ]; }
as_ann() { KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" "$@"; }

# fill PREFIX COUNT
fill() {
    seq "$2" | sed "s|.*|{\"op\":\"put\",\"key\":\"$1&\",\"value\":\"&\"}|" >"$work/rows"
    expect 0 kvctl pipe <"$work/rows"
}

rest_needs_tls
start_without_tags --secure --nodes 1 --partitions 3

say "a prefix of several pages moves, is listed, and goes home"
fill shop/ 1200
homes="$(kvctl where --prefix shop/ --limit 2000)"
away="$(grep -vc $'\t2$' <<<"$homes")"
expect 0 kvctl move --prefix shop/ --to 2 --dry-run
same "a dry run" "would move $away keys; $((1200 - away)) already there" "$out"
same "moves nothing" "" "$(kvctl where --prefix shop/ --placed)"
expect 0 kvctl move --prefix shop/ --to 2 --timeout 60s
same "all keys have moved" 2 "$(partitions_of shop/ --limit 2000)"
same "placed keys" "$away" "$(kvctl where --prefix shop/ --placed --limit 2000 | wc -l)"
expect 0 kvctl where --prefix shop/
same "the second page" 200 "$(eval "${err#*go on with: }" | wc -l)"
read -ra pair < <(for home in 1 3; do grep -m1 "	$home\$" <<<"$homes"; done | cut -f1 | paste -s)
token="$(kvctl lock "${pair[1]}" --ttl 10m)"
expect 4 kvctl move "${pair[@]}" --home --timeout 3s
has "the first key is reported" moved "$out$err"
expect 0 kvctl unlock "$token"
expect 0 kvctl move --prefix shop/ --home --timeout 60s
same "all keys are at home" "$homes" "$(kvctl where --prefix shop/ --limit 2000)"
expect 2 kvctl move --prefix '' --to 2
expect 0 kvctl delete --prefix shop/

say "tags are enabled only with consent, and not by a mistake"
fill '{acme}/' 30
expect 4 kvctl move --tag '{acme}' --to 3 </dev/null
expect 2 kvctl move --tag acme --to 3 --yes
expect 2 kvctl move --tag '{acme}' --to 7 --yes
has "the partitions" "1, 2, 3" "$err"
same "the keys are still spread" "1 2 3" "$(partitions_of '{acme}')"

say "present and future keys follow their tag"
expect 0 kvctl move --tag '{acme}' --to 3 --yes --timeout 60s
fill '{acme}/later' 30
same "the tenant" 3 "$(partitions_of '{acme}')"
expect 7 kvctl move --prefix '{acme}' --to 1 --dry-run
expect 4 kvctl move --tag "$twin" --to 2
has "the other tag of the bucket" "{acme}" "$err"
expect 0 kvctl move --tag "$twin" --to 3
expect 0 kvctl move --tag "$twin" --home
await 30 is_placed $'{acme}\t3'

say "a lock in the way is named"
token="$(kvctl lock '{acme}/1' --ttl 10m)"
expect_soon 6 "locked key '{acme}/1'" kvctl move --tag '{acme}' --to 2 --timeout 3s
await 30 is_placed $'{acme}\t2\tmoving'
expect 0 kvctl unlock "$token"
expect 0 kvctl move --tag '{acme}' --to 2 --timeout 60s

say "only an admin places a tag, and a user sees only its own"
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix '{ann}'
expect 7 as_ann kvctl move --tag '{ann}' --to 1
expect 0 kvctl move --tag '{ann}' --to 1 --timeout 60s
as_ann await 30 is_placed $'{ann}\t1'
expect 0 kvctl move --tag '{ann}' --home

say "the choice outlasts a restore and a new partition, but not its own partition"
expect 2 kvctl backup "$KV_CLUSTER/keys/authority.pem"
expect 0 kvctl backup "$work/backup" --timeout 60s
expect 0 kvctl cluster destroy --yes
expect 0 kvctl restore "$work/backup" --dir "$KV_CLUSTER" --nodes 1 --secure --timeout 60s
expect 0 kvctl partition add --yes --timeout 120s
expect 0 kvctl partition even --timeout 120s
expect 0 is_placed $'{acme}\t2'
same "the tenant" 2 "$(partitions_of '{acme}')"
expect 0 kvctl partition retire 2 --timeout 120s
has "the displaced tag" "{acme}" "$out$err"
expect 0 is_placed ""
same "its keys" 60 "$(kvctl scan --prefix '{acme}' | wc -l)"

say "the next command sees a change for which nothing had to move"
expect 0 kvctl cluster destroy --yes
start_without_tags --nodes 1 --partitions 1 # Without TLS, the next command comes soon enough.
for _ in $(seq 10); do
    kvctl move --tag '{acme}' --to 1 --yes >/dev/null 2>&1
    same "placed" $'{acme}\t1' "$(kvctl where --tags)"
    kvctl move --tag '{acme}' --home >/dev/null
    same "at home" "" "$(kvctl where --tags)"
done
done_
