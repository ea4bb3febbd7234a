#!/usr/bin/env bash
# A call borrows keys of other tags from every front end, is one transaction for every other feature,
# and changes nothing when it is refused. [borrowing.md]
. "$(dirname "$0")/lib.sh"
trap 'kill $(jobs -p) 2>/dev/null; finish' EXIT
call() { kvctl call --timeout 60s "$@"; }
pay() { call '{a}' pay "ann $1 $2" --borrow "$1" "${@:3}"; }
balances() { kvctl mget '{a}ann' '{b}bob' '{c}cy' | cut -f2 | xargs; }
# refused CODE TEXT COMMAND...
refused() {
    local before
    before="$(balances)"
    expect "$1" "${@:3}"
    has "the reason of ${*:3}" "$2" "$err"
    same "a refused call changes nothing" "$before" "$(balances)"
}
KV_SECURE=1 start_without_tags --nodes 1 --partitions 3
expect 3 call '{a}' pay 'ann {b}bob 1' --borrow '{b}bob' # Tags are off.
for file in borrowing lending examples; do use_procedures "$file"; done
for place in a:1 b:2 c:1 d:3; do expect 0 kvctl move --tag "{${place%:*}}" --to "${place#*:}" --timeout 60s; done
expect 0 kvctl mput '{a}ann' 100 '{b}bob' 0 '{c}cy' 0

say "the key may be in another partition, in the same one, or in the call's own tag"
expect 0 pay '{b}bob' 5; same "the answer" 95 "$out"
expect 0 pay '{c}cy' 3
expect 0 pay '{a}al' 2
expect 0 call '{d}' shift '{b}bob {c}cy' --borrow '{c}cy' --borrow-read '{b}bob' --borrow '{b}bob'
same "no warning of a repeated option" "" "$err"
same "the balances" "90 4 4" "$(balances)"
expect 0 call '{a}' total; same "the total" 92 "$out"
expect 0 call '{a}' peek '{b}bob' --borrow-read '{b}bob'; same "a read" 4 "$out"
expect 0 kvctl put '{b}gone' 1
expect 0 call '{a}' drop '{b}gone' --borrow '{b}gone'
expect 3 kvctl get '{b}gone'

say "refusals"
refused 4 "not enough" pay '{b}bob' 1000
refused 1 "'{b}bob', which the caller has not borrowed" call '{a}' pay 'ann {b}bob 1' --borrow '{b}other'
refused 1 "'{b}bob', which the caller has not borrowed" call '{a}' pay 'ann {b}bob 1'
refused 1 "only for reading" call '{a}' pay 'ann {b}bob 1' --borrow-read '{b}bob'
refused 2 "no hash tag" pay plain 1
refused 2 "no hash tag" pay "$(printf '%0480d' 0)" 1
refused 1 "give it a hash tag, and borrow it" call '{a}' peek "$(printf '%0480d' 0)"
refused 2 "cannot wait" pay '{b}bob' 1 --wait 1s
refused 4 TIMED_OUT call '{a}' take --borrow '{b}bob'
refused 3 UNSUPPORTED call '{a}' missing --borrow '{b}bob'
refused 8 "at most 1000" pay '{b}bob' 1 '--borrow={b}'{1..1000}
refused 8 "3 MiB" call '{a}' swell '{b}big 4' '--borrow={b}big'{1..4}
expect 0 call '{a}' swell '{b}big 3' '--borrow={b}big'{1..3}
expect 0 call '{a}' swell '{d}big 1' --borrow '{d}big1'
refused 8 "3 MiB" pay '{b}bob' 1 '--borrow-read={b}big'{1..3} --borrow-read '{d}big1'
expect 0 kvctl procedures mode '{a}' verify
refused 4 "mode verify" pay '{b}bob' 1
expect 0 kvctl procedures mode '{a}' auto

say "a lock stops only the calls that need its key"
for key in '{b}bob' '{c}cy' '{a}ann'; do
    target="${key/'{a}ann'/'{b}bob'}"
    refused 4 LOCKED kvctl lock "$key" -- env -u KV_LOCK_TOKEN kvctl call '{a}' pay "ann $target 1" --borrow "$target"
done
refused 4 'LOCKED: the call uses, lists or borrows a locked key, and calls never wait' kvctl lock '{a}ann' -- kvctl call '{a}' total
expect 0 kvctl lock '{a}al' '{b}other' '{c}other' -- kvctl call '{a}' shift '{b}bob {c}cy' --borrow '{b}bob' --borrow '{c}cy'
for key in '{b}bob' '{c}cy'; do
    expect 0 kvctl lock --shared "$key" -- kvctl call '{a}' peek "$key" --borrow-read "$key"
done

say "a freeze counts the whole tag, and the keys that may be written"
for prefix in '{a}z' '{b}bo'; do
    expect 0 kvctl freeze "$prefix"
    refused 7 frozen pay '{b}bob' 1
    [ "$prefix" = '{a}z' ] || expect 0 call '{a}' peek '{b}bob' --borrow-read '{b}bob'
    expect 0 kvctl freeze --off "$prefix"
done

say "a user needs the tag and each key"
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix '{a}' --prefix '{c}cy'
as_ann() { KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" "$@"; }
refused 7 "outside the user's prefixes" as_ann pay '{b}bob' 1
refused 7 "outside the user's prefixes" as_ann call '{a}' peek '{b}bob' --borrow-read '{b}bob'
refused 7 "outside the user's prefixes" as_ann call '{c}' peek '{a}ann' --borrow-read '{a}ann'
expect 0 as_ann pay '{c}cy' 1

say "an expired key is absent, a key that is only read keeps its TTL, and a written one loses it"
expect 0 kvctl mput '{b}brief' 7 '{c}brief' 7 '{a}brief' 7 --ttl 1h
for key in '{b}brief' '{c}brief'; do
    expect 0 call '{a}' peek "$key" --borrow "$key"
    has "the TTL" ms "$(kvctl ttl "$key")"
    expect 0 pay "$key" 1
    same "no TTL" "$(kvctl ttl '{a}ann')" "$(kvctl ttl "$key")"
    expect 0 kvctl txn <<<"expire $key 1ms"
    await 10 exits 3 kvctl get "$key"
    expect 0 call '{a}' peek "$key" --borrow "$key"; same "after its end" absent "$out"
done
expect 0 call '{a}' total; before="$out"
expect 0 kvctl txn <<<"expire {a}brief 1ms"
await 10 exits 3 kvctl get '{a}brief'
expect 0 call '{a}' total; same "a listing leaves it out" $((before - 7)) "$out"

say "a listing has many pages"
expect 0 kvctl pipe --strict -q < <(printf '{"op":"put","key":"{many}%d","value":"2"}\n' {1..700})
expect 0 kvctl checkpoint --timeout 60s
expect 0 call '{many}' total; same "their total" 1400 "$out"

say "a move warns of the time for which a large tag's calls wait"
expect 0 kvctl partition split on
expect 0 call '{large}' swell '{large}a 3'
expect 0 kvctl move --tag '{large}' --to $(($(kvctl where -q '{large}a1') % 3 + 1)) --dry-run; same "a small tag" "" "$err"
for rows in b c; do expect 0 call '{large}' swell "{large}$rows 3"; done
expect 0 kvctl move --tag '{large}' --to $(($(kvctl where -q '{large}a1') % 3 + 1)) --dry-run
has "the estimate" "has 9 keys, and so moves in parts; its procedure calls wait" "$err"

say "a loan delays only the calls that use its key"
use_procedures latch
expect 0 kvctl move --tag '{e}' --to 2 --timeout 60s
end_loan() { rm "$work/latch" && wait "$borrower"; }
# A key that has been lent for a second is stuck, and stops all calls of its tag. So a call that comes
# too late gets another loan.
passes_loan() {
    kvctl mput '{e}lent' 1 '{e}other' 2 --timeout 60s && touch "$work/latch" || return
    kvctl call '{a}' hold-loan "{e}lent $work/latch" --borrow '{e}lent' --timeout 10m &
    borrower=$!
    await 60 test -s "$work/latch" && kvctl call '{e}' peek '{e}other' --timeout 3s >"$work/peeked" && return
    end_loan
    return 1
}
await 60 passes_loan
call '{e}' total >"$work/total" &
lister=$!
kvctl get '{e}lent' --timeout 60s >"$work/lent" &
reader=$!
expect_soon 5 "'{e}lent' is stuck" kvctl get '{e}lent' --timeout 1s
same "answers during the loan" "" "$(cat "$work/lent" "$work/total")"
expect 0 end_loan
for pid in $lister $reader; do expect 0 wait "$pid"; done
same "the other row, the lent key, and a listing that has both" "2 11 13" "$(cat "$work"/{peeked,lent,total} | xargs)"

say "a signal wakes a call that waits"
call '{a}' take --wait 60s >"$work/taken" &
taker=$!
expect 0 call '{a}' hand-over '{b}bob' --borrow-read '{b}bob'
expect 0 wait "$taker"; same "what it took" "$(kvctl get '{b}bob')" "$(cat "$work/taken")"

say "the history has one transaction, which undo takes back"
expect 0 kvctl keep-history '{' --for 1h --timeout 60s
expect 0 kvctl put '{a}mark' ''
since="$(kvctl history '{a}mark' | tail -1 | cut -f1)" before="$(balances)"
expect 0 pay '{b}bob' 9
same "its times" "$(kvctl history '{a}ann' | cut -f1)" "$(kvctl history '{b}bob' | cut -f1)"
expect 0 kvctl undo --prefix '{' --since "$since" --yes --timeout 60s
same "after the undo" "$before" "$(balances)"
expect 0 kvctl cluster destroy

say "the pipe, HTTP and Redis"
start --nodes 1 --partitions 2
redis="$(awk '$1 == "redis" { print $2 }' "$work/out")" http="$(awk '$1 == "http" { print $2; exit }' "$work/out")"
for file in borrowing lending; do use_procedures "$file"; done
expect 0 kvctl put '{a}ann' 10
request='"tag":"{a}","procedure":"pay","argument":"ann {b}bob 1"'
expect 0 kvctl pipe --strict <<<"{\"op\":\"call\",$request,\"borrow\":[{\"hex\":\"7b627d626f62\"}]}"
same "the pipe's answer" 9 "$(jq -r .result <<<"$out")"
post() { curl -s --noproxy '*' "$http/v1/call" --json "{$request,$1}"; }
same "HTTP" 8 "$(post '"borrow":["{b}bob"],"borrow_read":["{c}cy"]' | jq -r .result)"
has "a key for reading" "only for reading" "$(post '"borrow_read":["{b}bob"]')"
has "a long key stays text" "é...', which" "$(kvctl pipe <<<"{${request/bob/$(printf 'é%.0s' {1..150})},\"op\":\"call\"}")"
has "no list" "must be an array" "$(post '"borrow":"{b}bob"')"
has "no tag" "no hash tag" "$(post '"borrow":["bob"]')"
redis() { redis-cli -u "redis://$redis" kv.call '{a}' pay 'ann {b}bob 1' "$@"; }
same "Redis" 7 "$(redis BORROWREAD '{c}cy' BORROW '{b}bob' KEYS ann)"
has "a key for reading" "only for reading" "$(redis borrowread '{b}bob')"
has "a lock" "TRYAGAIN not executed: the call uses, lists or borrows a locked key" \
    "$(kvctl lock '{a}ann' -- redis-cli -u "redis://$redis" kv.call '{a}' total)"
has "no key" "syntax error" "$(redis borrow)"
has "no tag" "no hash tag" "$(redis borrow bob)"
mapfile -t many < <(printf 'borrow\n{b}%d\n' {1..1100})
has "too many keys" "at most 1000" "$(redis "${many[@]}")"
has "a wait limit" "cannot wait" "$(redis wait 100 borrow '{b}bob')"
same "what was paid" 3 "$(kvctl get '{b}bob')"

say "scans, snapshots and moves of borrowed keys end beside slow calls that leave no gap"
use_procedures unruly
for place in a:1 near:1 far:2; do expect 0 kvctl move --tag "{${place%:*}}" --to "${place#*:}" --timeout 60s; done
callers=()
for row in 1 2; do
    line='"op":"call","tag":"{a}","procedure":"slow","argument":"100","timeout_ms":600000'
    kvctl pipe --no-ordered >>"$work/called" < <(yes "{$line,\"borrow\":[\"{near}$row\",\"{far}$row\"]}") &
    callers+=($!)
done
await 60 test -s "$work/called"
for tag in '{near}' '{far}'; do
    expect 0 kvctl scan --prefix "$tag" --timeout 60s
    expect 0 kvctl snapshot open --prefix "$tag" --timeout 60s
done
expect 0 kvctl move --tag '{far}' --to 1 --timeout 60s
same "calls that failed" "" "$(grep '"error"' "$work/called")"
kill -9 "${callers[@]}"
wait "${callers[@]}" 2>/dev/null
done_
