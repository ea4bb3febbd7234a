#!/usr/bin/env bash
# What people type and save is understood, or they are told what is wrong with it; what they are shown cannot command their terminal.
source "$(dirname "$0")/lib.sh"
start --nodes 1 --partitions 2

# saved FORM: stdin as another editor would save it.
saved() {
    case "$1" in
        mark) printf '\xef\xbb\xbf'; cat ;;
        crlf) sed 's/$/\r\n\r/' ;;
        *) sed 's/$/\r/' | iconv -f UTF-8 -t "$1" ;;
    esac
}
say "texts mean the same however they were saved"
for form in mark crlf; do
    expect 0 kvctl txn < <(printf 'IF\nAbsent %s\nThen\nPUT %s ä😀\n' "$form" "$form" | saved "$form")
    expect 0 kvctl pipe < <(echo "{\"id\":\"😀\",\"op\":\"GET\",\"key\":\"$form\"}" | saved "$form" | dd bs=1 status=none)
    same "$form" "😀ä😀" "$(jq -r '.id + .result' <<<"$out")"
done
for form in mark crlf UTF-16; do
    saved "$form" <"$KV_CLUSTER/cluster.yaml" >"$work/saved.yaml"
    expect 0 kvctl get mark --cluster "$work/saved.yaml"
done
expect 0 kvctl txn < <(printf 'put a 1 # first\rget a\r'); has "CR alone" $'a\t1' "$out"
for form in UTF-16 UTF-16BE; do
    expect 2 kvctl txn < <(saved "$form" <<<'put a 2'); has "$form" "save it as UTF-8" "$err"
    expect 1 kvctl pipe < <(saved "$form" <<<'{"op":"get","key":"a"}'); has "$form" "save it as UTF-8" "$out"
done

say "pipe refuses a line with an unknown field, and knows ttl"
slip='{"op":"incr","key":"n","tll":"1s"}'
expect 0 kvctl pipe --no-strict <<<"$slip"$'\n'"$slip"
same "in each answer" '[["tll"],["tll"]]' "$(jq -sc 'map(.ignored)' <<<"$out")"
expect 1 kvctl pipe <<<"$slip"; has "the field" 'no field "tll"' "$err"
expect 1 kvctl pipe --strict <<<'{"op":"txn","guard":[["at-least","n",9]],"ops":[["incr","n",-9]]}'
expect 0 kvctl get n; same "not executed" 2 "$out"
expect 0 kvctl pipe --strict <<<'{"op":"incr","key":"t:long","ttl":300}
{"op":"incr","key":"t:short","ttl":"400ms"}'
only_long() { [ "$(kvctl scan --prefix t: | cut -f 1)" = t:long ]; }
await 30 only_long

say "limits are named"
expect 8 kvctl put "$(printf '%02000d' 0)" v; has "key" "at most 480" "$err"
expect 1 kvctl pipe <<<"{\"op\":\"get\",\"key\":\"$(printf '%0481d' 0)\"}"; has "pipe" "at most 480" "$out"
expect 0 kvctl put full - --read-files < <(head -c 1048576 /dev/zero)
expect 8 kvctl append full x; has "append" 1048576 "$err"
expect 2 kvctl put k v --ttl 50d; has "ttl" "49 days" "$err"
expect 2 kvctl lock k --ttl 2d; has "lock" "one day" "$err"

say "slips get a hint"
expect 2 kvctl cluster; has "a family" "kvctl cluster start" "$err"
expect 0 kvctl session --help; has "its help" "kvctl session open" "$out"
for pair in "stauts=status" "set a 1=put" "cluster strat=cluster start" "destroy=cluster destroy" \
    "lease list=session list" "lease revoke 1.1=session end" "lease=session" "leases=session list"; do
    # shellcheck disable=SC2086 # words are wanted
    expect 2 kvctl ${pair%=*}; has "$pair" "did you mean '${pair#*=}'" "$err"
done
expect 2 kvctl scan --perfix=a; has "an option" "did you mean --prefix" "$err"
expect 2 kvctl create k --partition 1; has "a wrong option" "use --on" "$err"
expect 2 kvctl create k --to 1 -q; has "a wrong option, with -q" "use --on" "$err"
expect 2 kvctl move k --on 1; has "a wrong option" "use --to" "$err"
expect 2 kvctl -q scna; has "a wrong command, with -q" "did you mean 'scan'" "$err"
expect 2 kvctl create user bob; has "a key that is meant as a user" "kvctl help user add" "$err"
expect 2 kvctl create partition; has "a partition" "kvctl help partition add" "$err"
expect 2 kvctl txn <<<'incr user #5'; has "a hidden number" "line 1: # starts a comment" "$err"
KV_LOCK_TOKEN=junk expect 2 kvctl create user bob --literal; has "the variable" "not a lock token" "$err"
expect 0 kvctl create user bob --literal
same "that key" bob "$(kvctl get user)"
expect 0 kvctl delete user

say "a command takes the options that its help lists"
for command in "get k" "put k 1" "put-if-absent k 1" "create c" "delete k" "cas k 1 2" "incr k" "append k 1" "mget k l" "mput k 1 l 2" "scan k l"; do
    for option in "--token 1.1" --no-wait --stale "--ttl 1h" "--session 1.1" "--policy move"; do
        kvctl help "${command%% *}" | grep -E "^ +${option% *} " >/dev/null || continue
        # shellcheck disable=SC2086 # words are wanted
        kvctl $command $option >"$work/out" 2>&1
        [ $? != 2 ] || complain "$command $option: $(cat "$work/out")"
    done
done

say "text is shown as text, and control characters are shown, not sent"
evil=$'\e[2J\xc2\x9b'
expect 0 kvctl mput u:日本 Grüße u:a "$evil"
expect 0 kvctl scan --prefix u: -o table
same "table" $'KEY     VALUE\nu:a     \\x1b[2J\\xc2\\x9b\nu:日本  Grüße' "$out"
expect 0 script -qec "kvctl get u:a" /dev/null </dev/null; has "terminal" '\x1b[2J\xc2\x9b' "$out"
expect 0 kvctl get u:a -o json; has "json" '\u001B[2J\u009B' "$out"
expect 0 kvctl get u:a; same "a program gets the bytes" "$evil" "$out"
done_
