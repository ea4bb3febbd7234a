#!/usr/bin/env bash
# A frozen prefix refuses the writes of every client, and everything else goes on.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

quota="$(realpath "$(dirname "$0")/../../docs/examples/quota.py")"
redis() { redis-cli -u "$redis_url" "$@"; }
as_ann() { KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" "$@"; }

has_no_pages() {
    kvctl scan --encoding hex --prefix 006b76676174650050 --keys-only >"$work/pages" &&
        grep -q . "$work/pages" && ! grep -q "$(printf %s "$1" | od -An -tx1 | tr -d ' ')$" "$work/pages"
}

# refused COMMAND...
refused() {
    expect 7 "$@"
    has "the reason" "' is frozen" "$err"
}

KV_SECURE="" start --nodes 1 --partitions 3 --tags
redis_url="redis://$(sed -n 's,^redis \(redis://\)\?,,p' "$work/out")"
http="$(sed -n 's/^http //p' "$work/out")"
expect 0 kvctl mput a/1 1 a/2 2 b/1 1 '{a}k' 1
same "a large list" 3000 "$(seq 3000 | xargs redis-cli -u "$redis_url" rpush a/list)"
same "another database" OK "$(redis -n 5 set a/1 1)"

say "every front end is refused, and the neighbours are not"
expect 0 kvctl freeze a/
same "the list" $'a/\tfrozen' "$(kvctl freeze)"
same "the status" 1 "$(status_of .frozen_prefixes)"
refused kvctl put a/1 2
has "the prefix" "'a/'" "$err"
refused kvctl mput a/1 2 b/1 2
refused kvctl create a/3 1 --on 2
refused kvctl delete a/1
refused kvctl delete --prefix a --atomic --skip-databases
has "Redis" "NOPERM" "$(redis set a/1 2)"
has "another database" "is frozen" "$(redis -n 5 del a/1)"
has "a script" "is frozen" "$(redis eval 'return redis.call("lpop", "a/list")' 0)"
same "HTTP" 403 "$(curl --noproxy '*' -so /dev/null -w '%{http_code}' -X PUT -d 2 "$http/v1/keys/a/1")"
same "a pipeline" "OK NOPERM OK" \
    "$(printf 'set b/2 1\nset a/2 1\nset b/3 1\n' | redis | cut -d' ' -f1 | xargs)"
same "neighbours that fill several pages" OK "$(seq 6000 | sed 's,.*,0/& 1,' | xargs redis-cli -u "$redis_url" mset)"
has "a flush" "NOPERM" "$(redis flushall)"
expect 0 kvctl freeze 0/9
expect 7 kvctl delete --prefix 0/
same "no page was deleted" 6000 "$(kvctl scan --prefix 0/ --count-only)"
expect 0 kvctl freeze 0/9 --off
same "nothing has changed" "1 2 1" "$(for key in a/1 a/2 b/1; do kvctl get "$key"; echo; done | xargs)"

say "reads, locks, moves, expiry and new partitions go on"
same "the list is whole" 3000 "$(redis llen a/list)"
expect 7 kvctl lock a/1 -- kvctl put a/1 2
expect 0 kvctl move a/1 a/2 --to 3
expect 0 kvctl put c/1 1 --ttl 2s
same "a list that expires" 3000 "$(seq 3000 | xargs redis-cli -u "$redis_url" rpush c/list)"
same "its expiry" 1 "$(redis expire c/list 3)"
expect 0 kvctl freeze c/
await 30 exits 3 kvctl get c/1
await 60 has_no_pages c/list
expect 0 kvctl freeze c/ --off
expect 0 kvctl freeze '' --yes
same "a scan of all that is frozen" 6000 "$(redis --scan --pattern '0/*' | sort -u | wc -l)"
same "a script that reads" 1 "$(redis evalsha "$(redis script load 'return redis.call("get", "a/1")')" 0)"
same "a message" 0 "$(redis publish news 1)"
expect 0 kvctl freeze '' --off
expect 0 kvctl freeze '{a}'
expect 0 kvctl partition add --yes --timeout 120s
expect 0 kvctl move --tag '{a}' --to 4 --timeout 60s
refused kvctl put '{a}k' 2
use_procedures examples
refused kvctl call '{a}' transfer 'bob ann 1'

say "a restart and a restore keep the prefixes"
expect 0 kvctl checkpoint
expect 0 kvctl cluster restart 1
refused kvctl put a/1 2 --timeout 60s
expect 0 kvctl procedures drop examples
expect 0 kvctl backup "$work/all.kvb"
expect 0 kvctl restore "$work/all.kvb" --dir "$work/restored" --nodes 1
has "the restore" "frozen prefixes (2)" "$err"
refused kvctl put a/1 2 --cluster "$work/restored"
expect 0 kvctl freeze a/ --off --cluster "$work/restored"
expect 0 kvctl put a/1 2 --cluster "$work/restored"
refused kvctl put '{a}k' 2 --cluster "$work/restored"
expect 0 kvctl cluster destroy --dir "$work/restored" -q

say "--allow-deletes takes what removes data"
expect 0 kvctl freeze a/ --allow-deletes
refused kvctl put a/1 2
expect 0 kvctl delete a/1
same "a trim" OK "$(redis ltrim a/list 0 9)"
same "a pop" 1 "$(redis lpop a/list)"
has "a push" "is frozen" "$(redis rpush a/list 1)"
expect 0 kvctl freeze a/ --off
expect 0 kvctl put a/1 2
expect 0 kvctl freeze a/ --off
has "a second thaw" "was not frozen" "$err"
expect 2 kvctl freeze --off
expect 8 kvctl freeze "$(printf %0129d 0)"

say "the example script freezes a tenant above its quota, and thaws only its own prefixes"
head -c 300000 /dev/zero >"$work/large"
for tenant in big rich held; do expect 0 kvctl put --read-files "t/$tenant/1" "@$work/large"; done
expect 0 kvctl freeze t/held/ --allow-deletes
expect 0 "$quota" "$work/frozen.json" 0.2 rich/=1 --under t/
same "above the quota" 'frozen "t/big/"' "$out"
refused kvctl put t/big/2 1
expect 0 kvctl delete t/big/1 t/held/1
expect 0 "$quota" "$work/frozen.json" 0.2 rich/=1 --under t/
same "below the quota" 'thawed "t/big/"' "$out"
expect 0 kvctl put t/big/2 1
refused kvctl put t/held/2 1
expect 0 kvctl mput --read-files "t/$(printf %0140d 0)/1" "@$work/large" t/big/1 "@$work/large"
expect 1 "$quota" "$work/frozen.json" 0.2 t/rich/=1 --under t/
same "beside a name that is too long" 'frozen "t/big/"' "$(grep -v '^failed' <<<"$out")"
expect 0 kvctl freeze t/big/ --off
expect 0 kvctl delete "t/$(printf %0140d 0)/1"
expect 0 "$quota" "$work/frozen.json" 0.2 rich/=1 rihc/=1 --under t
same "without the slash" 'frozen "t/big/"' "$out"
has "a mistyped name" '"t/rihc/" has a limit' "$err"
expect 0 kvctl freeze t/big/ --off
expect 0 "$quota" "$work/frozen.json" 0.2 --under typo/
has "a mistyped prefix" 'no tenant has keys under "typo/"' "$err"

say "only an admin freezes, and a user sees only its own prefixes"
rest_needs_tls
expect 0 kvctl cluster secure --timeout 60s
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix t/
expect 7 as_ann kvctl freeze t/held/ --off
same "her list" $'t/held/\tallows-deletes' "$(as_ann kvctl freeze)"
done_
