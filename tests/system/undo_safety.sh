#!/usr/bin/env bash
# Undo harms no running application: it spares leases, names the transactions that it cuts,
# overwrites no later change, and refuses a time that it cannot place.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

last_change() { kvctl history "$1" | tail -1 | cut -f1; }
values() { kvctl mget "$@" | cut -f2 | xargs; }
state() { kvctl scan --prefix app/many/ --limit 100000 --timeout 60s "$@"; }

make_clock
LD_PRELOAD="$shim" ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" start --nodes 1 --partitions 2
redis_port="$(sed -n 's/^redis .*://p' "$work/out")"
expect 0 kvctl keep-history app/ --for 1w
expect 0 kvctl keep-history log/ --for 1w

say "a time before the history gets a command that works"
expect 0 kvctl put "app/it's" 1
expect 8 kvctl undo "app/it's" --since '10 minutes ago' --yes --cluster "$KV_CLUSTER"
expect 0 env -u KV_CLUSTER bash -c "${err##*run: }"
expect 3 kvctl get "app/it's"

say "without a time, undo takes back a key's last change"
for value in 1 2 3; do expect 0 kvctl put app/limit "$value"; done
since="$(last_change app/limit)"
expect 0 kvctl undo app/limit --whole --yes
has "the moment" "$since" "$err"
same "the value" 2 "$(kvctl get app/limit)"
expect 0 kvctl undo app/never
expect 2 kvctl undo --prefix app/

say "the keys of a living lease stay"
lease="$(kvctl session open --ttl 1h)"
expect 0 kvctl put app/leader me --lease "$lease"
expect 0 kvctl put app/lift 1
expect 0 kvctl put app/limit mine --lease "$lease"
expect 0 kvctl undo --prefix app/ --since "$(last_change app/leader)" --yes
same "the plan" "skip-leased delete skip-leased undone:" "$(awk '{ print $1 }' <<<"$out" | xargs)"
same "the values" "me mine" "$(values app/leader app/limit)"

say "no transaction is cut in silence"
expect 0 kvctl mput app/ann 50 app/bob 30 app/eve 20
for paid in 1 30; do # The second amount leaves Bob with what he had at first.
    expect 0 kvctl mput app/ann 20 app/bob 60
    since="$(last_change app/ann)"
    expect 0 kvctl mput app/bob $((60 - paid)) app/eve $((20 + paid))
    expect 0 kvctl undo --prefix app/ --since "$since" --until "$since" --dry-run --no-whole
    has "the warning" "1 transaction would" "$err"
    expect 4 kvctl undo --prefix app/ --since "$since" --until "$since" --yes
    expect 4 kvctl undo app/ann --yes
    has "the transaction" "$since, whose change of 'app/bob' stays" "$err"
    same "nothing is written" 20 "$(kvctl get app/ann)"
    expect 0 kvctl undo --prefix app/ --since "$since" --whole --yes
    same "the accounts" "50 30 20" "$(values app/ann app/bob app/eve)"
done
expect 0 kvctl mput app/ann 0 log/1 paid
expect 4 kvctl undo app/ann --yes
expect 0 kvctl undo --prefix app/ --since "$(last_change app/ann)" --yes --no-whole -o json
has "a key of another history" '"cut":1' "$out"

say "writes that only share a command are no transaction"
# undo_shared PREFIX KIND: take back the last key whose change has the time of another's.
undo_shared() {
    local key
    key="$(kvctl history --prefix "$1" | awk -F '\t' -v kind="$2" '$2 == kind && seen[$1]++ { key = $3 } END { print key }')"
    [ -n "$key" ] || complain "no two writes of $1 share a command"
    expect 0 kvctl undo "$key" --yes
    has "the outcome" "undone: 1 of 1" "$out"
}
seq 3000 | jq -c '{op: "put", key: "log/piped\(.)", value: "1"}' >"$work/puts"
expect 0 kvctl pipe --timeout 60s <"$work/puts"
undo_shared log/piped put
expect 0 kvctl delete --prefix log/piped
undo_shared log/piped deleted
say "each member of a bundle is a transaction of its own"
# shellcheck disable=SC2016 # These are programs for jq.
for op in '{op: "mput", pairs: {($a): $v, ($b): $v}}' '{op: "txn", ops: [["put", $a, $v], ["put", $b, $v]]}'; do
    # The values are so large that each group drops the other's. Only odd members leave the history.
    # The first lines leave alone, because the client has no cluster map yet.
    seq 1500 | jq -c '"log/m\(.)/a" as $a | "\(["log", "out"][. % 2])/m\(.)/b" as $b | ("x" * 200) as $v | '"$op" >"$work/puts"
    expect 0 kvctl put log/mark ''
    since="$(last_change log/mark)"
    expect 0 kvctl pipe --timeout 60s <"$work/puts"
    expect 0 kvctl history --prefix log/m --since "$since"
    for odd in 1 0; do
        member="$(awk -F '\t' -v odd=$odd '$3 ~ /a$/ && seen[$1]++ > 2 && substr($3, 6) % 2 == odd { key = $3 } END { print key }' <<<"$out")"
        [ -n "$member" ] || complain "no two transactions share a command"
        members[odd]="${member%a}"
    done
    expect 4 kvctl undo "${members[0]}a" --yes
    has "its other key" "whose change of '${members[0]}b' stays" "$err"
    expect 4 kvctl undo --prefix "${members[1]}" --since "$since" --yes
    has "its key without a history" "may also have written outside" "$err"
    expect 0 kvctl undo --prefix log/ --since "$since" --dry-run --no-whole
    has "each odd member" "750 transactions would" "$err"
    expect 0 kvctl undo --prefix "${members[0]}" --since "$since" --yes
    has "the outcome" "undone: 2 of 2" "$out"
    expect 0 kvctl delete --prefix log/m
done

say "Redis commands that only share a batch are no transaction"
printf 'SET log/set%s 1\r\n' {1..3000} >"$work/sets"
expect 0 redis-cli -p "$redis_port" --pipe <"$work/sets"
undo_shared log/set put
printf '%s\r\n' 'SET log/c 1' 'MSET log/a 1 log/b 1' MULTI 'SET log/d 1' 'SET log/e 1' EXEC \
    "EVAL \"redis.call('set', KEYS[1], 1) redis.call('set', 'log/g', 1)\" 1 log/f" 'SET log/h 1' >"$work/sets"
expect 0 redis-cli -p "$redis_port" --pipe <"$work/sets"
for key in a d f; do expect 4 kvctl undo "log/$key" --yes; done

say "a past state of several windows has every key"
seq 5000 | jq -c '{key: "app/many/\(.)", value: ("\(.)" + "x" * 600)}' >"$work/rows"
expect 0 kvctl import "$work/rows" --timeout 60s
expect 0 kvctl mput app/z1 old app/z2 old
expect 0 kvctl put app/mark ''
since="$(last_change app/mark)" before="$(state | cksum)"
expect 0 kvctl delete --prefix app/many/ --timeout 60s
same "the state" "$before" "$(state --at "$since" | cksum)"
same "in reverse" "$before" "$(state --at "$since" --reverse | tac | cksum)"

say "a large undo writes nothing if a key changes while it asks"
expect 0 kvctl delete app/z1
expect 0 kvctl mput app/z2 wrong app/z3 wrong
: >"$work/asked"
# shellcheck disable=SC2094
{ await 60 grep -q y/N "$work/asked" && kvctl put -q app/z3 again && echo y; } |
    kvctl undo --prefix app/ --since "$since" --timeout 60s >/dev/null 2>>"$work/asked"
same "the exit code" 4 $?
expect 3 kvctl get app/many/1

say "a key that changes while undo writes is not overwritten"
token="$(kvctl lock app/z1 app/z2 app/z3 --ttl 1h -q)" # This holds up undo's second transaction.
kvctl undo --prefix app/ --since "$since" --yes --timeout 120s >"$work/undone" 2>&1 &
undo=$!
await 60 kvctl get app/many/1
expect 0 kvctl mput app/z1 mine app/z2 mine app/z3 mine --token "$token"
expect 0 kvctl unlock "$token"
expect 4 wait "$undo"
same "the later values" "mine mine mine" "$(values app/z1 app/z2 app/z3)"
same "the conflicts" "app/z1 app/z2 app/z3" "$(grep ^conflict "$work/undone" | cut -f2 | xargs)"
same "all other keys" "$before" "$(state | cksum)"

say "while timestamps are far ahead, only the history's own times are placed"
[ -n "$shim" ] || skip "the clock shim is not built"
expect 0 kvctl put app/early 1
write_clock 10 # The same as a client whose clock is a little slow.
expect 0 kvctl put app/skewed 1
expect 3 kvctl get app/skewed --at now
write_clock 3600
expect 0 kvctl put app/older 1
expect 8 kvctl get app/older --at now
has "either clock may be wrong" "check both clocks" "$err"
write_clock 0
since="@$(date +%s.%N)"
expect 0 kvctl put app/older 2
expect 8 kvctl undo --prefix app/ --since "$since" --yes
has "the cause" "ahead of the clock" "$err"
expect 8 kvctl get app/older --at "$since"
expect 8 kvctl undo --prefix app/ --since "$(last_change app/early)" --until "$since" --yes
same "a key without later changes" mine "$(kvctl get app/z1 --at now)"
expect 0 kvctl undo app/older --yes
same "the older value" 1 "$(kvctl get app/older)"
expect 0 kvctl undo --prefix app/ --since "$(last_change app/early)" --yes
has "the warning" "out of order" "$err"
expect 3 kvctl get app/older
done_
