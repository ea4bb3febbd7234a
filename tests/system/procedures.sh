#!/usr/bin/env bash
# Procedures as docs/use/procedures.md tells of them, through every door, with their limits, beside locks, and through a backup.
. "$(dirname "$0")/lib.sh"
call() { kvctl call --timeout 60s "$@"; }
# calls TAG PROCEDURE: one for each line, all at once; prints how they have ended.
calls() {
    jq -Rc --arg tag "$1" --arg name "$2" '{op: "call", tag: $tag, procedure: $name, argument: .}' | kvctl pipe --no-ordered --timeout 60s |
        jq -r '.error // .status' | sort | uniq -c | xargs
}
ran() { status_of "[.nodes[].calls.$1] | max"; }
has_run() { [ "$(ran calls)" -ge "$1" ]; }
start --nodes 3 --partitions 2
redis="$(awk '$1 == "redis" { print $2 }' "$work/out")" http="$(awk '$1 == "http" { print $2; exit }' "$work/out")"
cd "$work" || exit 1

say "a first one, by the commands that kvctl prints"
expect 3 call '{demo}' first 5
expect 0 kvctl procedures new first
expect 0 bash -ec "$out"; same "its answer" 5 "${out##*$'\n'}"
expect 4 kvctl procedures new first
expect 2 kvctl procedures new 'a;b'
expect 4 call '{demo}' first -6; has "why" "DECLINED: the sum would be out of range" "$err"
expect 0 kvctl get '{demo}sum'; same "its row is a key" 5 "$out"
expect 2 call demo first 1; has "a tag" "in braces" "$err"
expect 2 call '{demo}' first 1 --wait 2m

say "files that cannot be used"
cp first.so "$KV_CLUSTER/procedures/twin.so"
head -c 5000 first.so >"$KV_CLUSTER/procedures/cut.so"
expect 4 kvctl procedures use twin; has "twice" "also defines a procedure 'first'" "$err"
expect 4 kvctl procedures use cut; has "cut short" "truncated" "$err"
expect 4 kvctl procedures use absent; has "absent" "at node 1" "$err"

say "a file that is overwritten counts from its next use; a log keeps its own"
sed -i 's/sum < 0/sum < 9/' first.c
cc -shared -fPIC -o "$KV_CLUSTER/procedures/first.so" first.c
expect 0 call '{demo}' first 1
expect 0 kvctl procedures use first
expect 4 call '{demo}' first 1
for node in 1 2 3; do kvctl cluster kill $node -q; done
start
expect 0 call '{demo}' first 10; same "behind a replay" 16 "$out"
expect 0 kvctl procedures drop first
expect 3 call '{demo}' first 1

say "transfer, queue, rate limit"
use_procedures examples
use_procedures unruly
expect 0 kvctl put '{bank}ann' 100
expect 0 call '{bank}' transfer 'ann bob 5' --keys ann,bob; same "left" 95 "$out"
expect 4 call '{bank}' transfer 'ann bob'; has "words" "too few" "$err"
same "the limit" "7 DECLINED 3 ok" "$(yes 'eve 3' | head -n 10 | calls '{api}' limit)"
expect 4 call '{jobs}' take; has "at once" TIMED_OUT "$err"
expect 4 call '{jobs}' take --wait 200ms; has "in vain" TIMED_OUT "$err"
before="$(ran calls)"
for taker in 1 2 3; do call '{jobs}' take --wait 60s >"taken-$taker" & done
await 30 has_run $((before + 3))
expect 0 kvctl checkpoint
for node in 1 2 3; do kvctl cluster kill $node -q; done
start
same "given" "3 ok" "$(printf 'a\nb\nc\n' | calls '{jobs}' give)"
wait
same "takers outlive all nodes" "a b c" "$(sort taken-* | xargs)"

say "every mode gives the same"
for mode in order declared turns verify auto; do
    expect 0 kvctl procedures mode '{modes}' $mode
    same "$mode" "200 ok" "$(seq 200 | calls '{modes}' upgrade)"
    [ $mode = auto ] || [ "$(ran $mode)" -gt 0 ] || complain "no batch in the mode $mode"
done
same "the count" 1000 "$(kvctl get '{modes}count')"
expect 2 kvctl procedures mode '{modes}' fast

say "limits; what ends badly leaves no trace"
expect 8 call '{big}' fill '0 1025 1'; has "keys" "1024 keys" "$err"
expect 8 call '{big}' fill '0 5 1000000'; has "bytes" "4 MiB" "$err"
expect 8 call '{big}' fill '0 1 1048577'; has "a value" "1 MiB" "$err"
expect 8 call '{big}' fill '0 1 -1'; has "memory" "32 MiB" "$err"
expect 8 call '{big}' nest nest; has "depth" "at most 16 deep" "$err"
expect 8 call '{big}' limit "$(printf %0476d 0) 1"; has "a name" "480 bytes" "$err"
expect 3 call '{big}' nest nobody
expect 4 call '{big}' nest 'transfer a b 1'
same "rows" "" "$(kvctl scan --prefix '{big}')"
same "those that are put off" "6 ok" "$(seq -f '%.0f000 600 1' 6 | calls '{big}' fill)"
same "their rows" 3600 "$(kvctl scan --prefix '{big}' --limit 5000 | wc -l)"
expect 0 call '{bank}' nest 'transfer ann bob 5'; same "nested" 90 "$out"

say "a lock holds up no batch"
expect 4 kvctl lock '{bank}ann' -- kvctl call '{bank}' transfer 'bob ann 1'; has "its row" LOCKED "$err"
expect 0 kvctl lock '{bank}ann' -- kvctl call '{bank}' transfer 'bob cid 1'
await 30 call '{bank}' transfer 'bob ann 1'

say "keys of a tag stay together"
other=$((3 - $(kvctl where '{bank}ann' -o json | jq '.result[0].partition')))
expect 7 kvctl move '{bank}ann' --to $other; has "why" "its tag's partition" "$err"
expect 7 kvctl create '{bank}new' 1 --on $other
expect 0 kvctl mput '{bank}dan' 0 x 1 y 1 z 1 w 1 --policy move --on $other
expect 0 call '{bank}' transfer 'cid dan 1'

say "Redis and HTTP"
redis() { redis-cli -u "redis://$redis" "$@"; }
post() { curl -s --noproxy '*' -o body -w '%{http_code} ' -H 'Content-Type: application/json' -d "$1" "$http/v1/call"; jq -r "$2" body; }
same "a call" 90 "$(redis kv.call '{bank}' transfer 'ann bob 1' keys ann bob)"
same "declined" "DECLINED not enough" "$(redis kv.call '{bank}' transfer 'ann bob 999')"
has "unknown" "no such procedure" "$(redis kv.call '{bank}' rob)"
has "syntax" "syntax error" "$(redis kv.call '{bank}' take '' wait)"
for taker in $(seq 12); do redis kv.call '{jobs}' take '' wait 60000 >"taken-$taker" & done
for taker in $(seq 12); do redis kv.call '{jobs}' give "$taker" >/dev/null; done
wait
same "more takers than the gate has threads" "$(seq 12)" "$(sort -n taken-*)"
same "posted" "200 89" "$(post '{"tag":"{bank}","procedure":"transfer","argument":"ann bob 1"}' .result)"
same "declined" "409 not enough" "$(post '{"tag":"{bank}","procedure":"transfer","argument":"ann bob 999"}' .why)"
same "unknown" "404 UNSUPPORTED" "$(post '{"tag":"{bank}","procedure":"rob"}' .error)"
same "misspelt" "400 BAD_REQUEST" "$(post '{"tag":"{bank}","procedure":"take","wait":5}' .error)"

say "a salvage runs the calls of the log; a backup knows tags and files"
for node in 1 2 3; do kvctl cluster kill $node -q; done
expect 0 kvctl salvage "$work/backup" "$KV_CLUSTER"/node-[12]/data
expect 0 kvctl cluster destroy
same "only the operator's files stay" procedures "$(ls "$KV_CLUSTER")"
mv "$KV_CLUSTER/procedures" files
export KVD_PROCEDURES="$work/files"
expect 0 kvctl restore "$work/backup"
start
expect 0 call '{bank}' transfer 'ann bob 1'; same "behind it" 88 "$out"

rest_needs_tls
say "who may"
expect 0 kvctl cluster secure
for user in "teller --role writer --prefix {bank}" "ann --role writer --prefix {bank}ann" "auditor --role reader"; do
    # shellcheck disable=SC2086 # words are wanted
    expect 0 kvctl user add $user
    expect 0 kvctl keygen user "${user%% *}"
done
as() { kvctl --identity "$(find "$work" -name "*$1.pem" | head -n 1)" "${@:2}"; }
await 30 as teller call '{bank}' transfer 'ann bob 1'
expect 7 as teller call '{jobs}' give x; has "another tag" prefixes "$err"
await 30 as auditor get '{bank}ann'
expect 7 as ann call '{bank}' transfer 'bob ann 1'; has "a part of a tag" prefixes "$err"
expect 7 as auditor call '{bank}' transfer 'ann bob 1'; has "a reader" "writer role" "$err"
expect 7 as teller procedures drop examples; has "no admin" "admin role" "$err"
expect 0 kvctl cluster destroy -q

say "new users do not end the calls that have waited without a user"
start --nodes 1
use_procedures examples
for taker in {1..48}; do call '{jobs}' take --wait 60s >"taken-$taker" & done
await 60 has_run 48
for user in {1..64}; do expect 0 kvctl user add "user$user" --role reader; done
same "given" "48 ok" "$(seq 48 | calls '{jobs}' give)"
wait
same "jobs" "$(seq 48)" "$(sort -n taken-*)"
done_
