#!/usr/bin/env bash
# Ranges of more than a page: scan gives what --limit says, its advice leads through the rest, delete --prefix takes no more than it should.
source "$(dirname "$0")/lib.sh"
start --nodes 1 --partitions 3
seq -f "it's:%04g" 2500 >"$work/keys"
jq -cR '{op: "put", key: ., value: "v"}' "$work/keys" | kvctl pipe --timeout 60s >/dev/null
expect 0 kvctl mput a 1 z 2

say "--limit is the number of rows, in every form"
expect 0 kvctl scan --limit 2100 --prefix it
same "rows" "$(head -n 2100 "$work/keys")" "$(cut -f 1 <<<"$out")"
expect 0 kvctl scan --limit 5000 -o table; same "table" "2503 " "$(wc -l <<<"$out") $err"
expect 0 kvctl scan --limit 2001 -o json; same "json" "[2001,true]" "$(jq -c '[(.result | length), .more]' <<<"$out")"
expect 0 kvctl pipe <<<'{"op":"scan","to":"z","limit":5000}'
same "pipe" "[2501,false]" "$(jq -c '[(.result | length), .more]' <<<"$out")"

# follow ARGUMENT...: the rows of a scan and of all that it advises, counted for each.
follow() {
    kvctl scan --cluster "$KV_CLUSTER" "$@" 2>"$work/advice" | wc -l
    for _ in 1 2 3 4; do
        next="$(sed -n 's/.*go on with: //p' "$work/advice")"
        [ -z "$next" ] || KV_CLUSTER="" bash -c "$next" 2>"$work/advice" | wc -l
    done
}
say "the advised command keeps cluster, prefix, end and limit, whatever the keys are"
same "prefix" "1100 1100 300" "$(follow --prefix "it's" --limit 1100 | xargs)"
same "end" "7 7 5" "$(follow b "it's:0020" --limit 7 | xargs)"
expect 0 kvctl mput --encoding escape 'b\x00' 1 'b\x00\x00' 2 "b$(printf '%0479d' 0)" 3 'b\xff' 4
same "binary and longest keys" "1 1 1 1" "$(follow --prefix b --limit 1 | xargs)"

say "pages that end by their bytes"
head -c 700000 /dev/zero | tr '\0' x >"$work/large"
for i in $(seq 8); do expect 0 kvctl put --read-files "large$i" "@$work/large"; done
same "rows" 8 "$(follow --prefix large)"

say "delete --prefix"
expect 2 kvctl delete --prefix ""
expect 2 kvctl delete a --prefix it
expect 2 kvctl delete a --dry-run
expect 0 kvctl delete --prefix it --dry-run; same "dry" "would delete 2500 keys" "$out"
expect 0 kvctl delete --prefix it -o json; same "deleted" 2500 "$(jq .deleted <<<"$out")"
expect 0 kvctl delete --prefix it; same "again" "deleted 0 keys" "$out"
expect 0 kvctl delete --prefix z; same "one" "deleted 1 key" "$out"
same "the others" 13 "$(follow)"
done_
