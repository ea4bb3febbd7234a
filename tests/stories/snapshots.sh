#!/usr/bin/env bash
# Snapshots, list-then-watch, range guards, range deletes and interactive transactions, through
# kvctl and HTTP.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync

started=()
trap 'kill "${started[@]}" 2>/dev/null; finish' EXIT
ctl() { kvctl --timeout 30s "$@"; }
web() { curl --noproxy '*' -s "${@:2}" "$http$1"; }
code() { web "$@" -o /dev/null -w '%{http_code}'; }
fill() { seq -f "$1%05g,1" "$2" | ctl import -q --key-column 1 --value-column 2 -; }
gives() { same "$3" "$2" "$1"; } # FOUND EXPECTED WHAT
joined() { tr '\t\n' '= '; }

start --nodes 3 --partitions 3
kvgate --http 127.0.0.1:0 --timeout 30s >"$work/gate" &
started+=($!)
await 20 grep http "$work/gate"
http="$(sed -n 's/^http //p' "$work/gate")"

say "a snapshot keeps its rows through writes, moves, deletes and a checkpoint"
expect 0 ctl mput a:1 one a:2 two a:3 three b out
expect 0 ctl checkpoint
at="$(ctl snapshot open --prefix a:)"
expect 0 ctl mput a:1 new a:0 new
expect 0 ctl delete a:2
for partition in 1 2; do expect 0 ctl move a:3 --to $partition; done
expect 0 ctl checkpoint
gives "$(ctl scan --at "$at" | joined)" "a:1=one a:2=two a:3=three " "the snapshot"
gives "$(ctl scan --at "$at" --reverse --after a:3 | joined)" "a:2=two a:1=one " "it in reverse"
gives "$(ctl scan --at "$at" --count-only)" 3 "its count"
gives "$(ctl mget a:3 a:2 --at "$at" | joined)" "a:3=three a:2=two " "its keys"
expect 3 ctl get a:0 --at "$at"
expect 2 ctl get b --at "$at"
gives "$(web "/v1/keys/a:2?snapshot=$at")" two "its key over HTTP"
gives "$(ctl scan --prefix a: --reverse | joined)" "a:3=three a:1=new a:0=new " "the present"
gives "$(code "/v1/snapshots/$at" -X DELETE)" 204 "closing it"
expect 8 ctl scan --at "$at"
gives "$(code "/v1/keys?snapshot=$at")" 410 "a closed snapshot"
expect 2 ctl scan --at "${at%????}"

say "the manual's example"
expect 0 ctl mput acct:ann 70 acct:bob 30
node="$(ctl status -o json | jq -r '.nodes[0].endpoint')"
expect 0 transfer "$node" acct:ann acct:cy 50
gives "$out" "paid; all accounts have 100" "a transfer"
expect 1 transfer "$node" acct:ann acct:cy 50
for amount in -50 0 5x "" 99999999999999999999; do
    expect 2 transfer "$node" acct:ann acct:cy "$amount"
done
expect 2 transfer "$node" acct:ann cy 5
expect 2 transfer "$node" ann acct:cy 5
gives "$(ctl scan --prefix acct: | joined)" "acct:ann=20 acct:bob=30 acct:cy=50 " "the accounts"

say "pages of one snapshot fit together, in both directions"
fill p: 2500
gives "$(ctl scan --snapshot --prefix p: --reverse | cut -f1 | tac | md5sum)" "$(seq -f p:%05g 2500 | md5sum)" "all pages"
page="$(web '/v1/keys?prefix=p:&snapshot=new&reverse=true&limit=2')"
expect 0 ctl delete p:02498
gives "$(web "/v1/keys?reverse=true&limit=1&snapshot=$(jq -r .snapshot <<<"$page")&to=$(jq -r .next <<<"$page")" | jq -r '.result[0][0]')" p:02498 "the next page"
digest="$(ctl scan --snapshot --prefix p: -o json | strict_jq -r .digest)"
gives "$(web '/v1/keys?prefix=p:&count=true' | jq -r '"\(.result) \(.digest)"')" "2499 $digest" "the count"

say "a range guard notices a change, but not a move"
guarded() { printf 'if\nrange p: "p;" %s\nthen\nincr passed\n' "$digest" | ctl txn; }
expect 0 ctl move p:00007 p:00008 --to 3
expect 0 guarded
expect 0 ctl put p:00009 1
expect 4 guarded
version="$(ctl scan b c --snapshot -o json | jq -r '.versions[0]')"
held() { web /v1/txn --json "{\"guards\":[[\"version\",\"b\",\"$version\"]],\"ops\":[[\"put\",\"b\",\"x\"]]}" | jq .guards_held; }
gives "$(held) $(held)" "true false" "a version guard"

say "a range delete is atomic, removes placed keys, and stops at a lock or its limit"
token="$(ctl lock p:00100 --ttl 5m)"
expect 4 ctl delete --prefix p: --atomic
gives "$(ctl scan --prefix p: --count-only)" 2499 "the keys beside a lock"
expect 0 ctl unlock "$token"
await 30 ctl get p:00100 --no-wait
gives "$(printf 'delete-range p:0000 p:0001\nput p:00007 again\n' | ctl txn | joined)" "then p:0000=9 p:00007 " "a delete and a put"
gives "$(code /v1/keys?prefix= -X DELETE)" 400 "deleting everything by mistake"
gives "$(web /v1/keys?prefix=p: -X DELETE | jq .result)" 2491 "deleted keys"
gives "$(ctl partition history --limit 1 -o json | jq -r '.result[0].change')" delete "the oracle's last change"
expect 0 ctl create p:00007 x --on 1
expect 0 ctl create p:00008 x --on 1
fill big: 33000
expect 8 ctl delete --prefix big: --atomic
gives "$(code /v1/keys?prefix=big: -X DELETE)" 413 "too many keys"
gives "$(ctl scan --prefix big: --count-only)" 33000 "the keys after a refused delete"

say "a listing is followed by exactly the later changes; a large delete is a gap for its watchers only"
kvctl watch --timeout 2m a: --list >"$work/listed" 2>"$work/listed.err" &
started+=($!)
kvctl watch big: --list --timeout 2m -o json >"$work/big" &
started+=($!)
curl --noproxy '*' -sN "$http/v1/watch?prefix=a:&list=true" >"$work/events" &
started+=($!)
for file in listed big events; do await 60 grep listed "$work/$file"; done
gives "$(ctl delete --prefix big:1 --atomic)" "deleted 10000 keys" "a large delete"
gives "$(ctl delete --prefix a: --atomic)" "deleted 3 keys" "a small delete"
has_lines() { [ "$(grep -c "$1" "$work/$2")" = 3 ]; }
await 60 has_lines deleted listed
await 60 has_lines deleted events
# The rows after the last gap are all that a reader may keep.
lists_again() { [ "$(jq -s 'map(.event) | .[rindex("gap") // length:] | select(index("listed")) | map(select(. == "row")) | length' "$work/big")" = "$1" ]; }
await 60 lists_again "$(ctl scan --prefix big: --count-only)"
gives "$(head -4 "$work/listed" | cut -f1,3,5 | joined)" "row=a:0=new row=a:1=new row=a:3=three listed " "the listing"
gives "$(grep -c gap "$work/listed.err")" 0 "gaps of another prefix"
gives "$(grep -m4 -o '^id\|"row"' "$work/events" | joined)" '"row" "row" "row" id ' "ids begin after the rows"

say "an interactive transaction sees its own writes, and fails if what it read changes"
expect 0 ctl mput t:1 1 t:2 2 t:4 4
gives "$(printf '%s\n' 'put t:3 "a b"' 'delete t:1' 'scan t: "t;"' 'delete-range t:4 t:9' 'count t: "t;"' commit | ctl begin | joined)" \
    "t:2=2 t:3=a b t:4=4 2 OK " "the answers"
gives "$(ctl scan --prefix t: | joined)" "t:2=2 t:3=a b " "what it wrote"
expect 2 ctl begin <<<'put t:9 9'
# interfere READ COMMAND...: the command runs between that read and the commit.
interfere() {
    : >"$work/read"
    # shellcheck disable=SC2094 # it waits for that output
    { echo "$1"; await 30 test -s "$work/read" && "${@:2}" >/dev/null; printf 'put t:9 9\ncommit\n'; } | ctl begin >"$work/read"
}
expect 4 interfere 'get t:2' ctl put t:2 2
expect 4 interfere 'get t:5' ctl put t:5 5
expect 4 interfere 'count t: "t;"' ctl put t:6 6
expect 3 ctl get t:9
expect 0 interfere 'count t: "t;"' ctl put u 1
done_
