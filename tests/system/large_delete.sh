#!/usr/bin/env bash
# A large DELETE goes to its partitions in parts, but still fails as a whole, and finds placed keys.
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--unsafe-no-sync"
start --secure --nodes 1 --partitions 12
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix a/

count=2000
seq -f 'a/%0200g' "$count" >"$work/keys"
size="$(wc -c <"$work/keys")"

# as_ann OP [FIELDS]: that operation on the keys of stdin.
as_ann() {
    jq -Rsc "{op: \"$1\", keys: split(\"\\n\")[:-1], timeout_ms: 60000} + {${2:-}}" |
        KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" kvctl pipe 2>/dev/null
}
verdicts() { jq -c '[.verdicts[] | .error // "OK"] | group_by(.) | map([.[0], length])'; }
present() { kvctl scan --limit 100000 --timeout 60s | wc -l; }
fill() {
    jq -Rc '{key: ., value: "v"}' "$work/keys" >"$work/rows"
    expect 0 kvctl import "$work/rows" --timeout 60s
}

say "a forbidden key or a lost lock refuses all keys"
fill
for forbidden in 0 b; do
    has "the reason" "outside the user's prefixes" "$({ cat "$work/keys" && echo "$forbidden"; } | as_ann delete)"
done
token="$(kvctl lock "$(head -n 1 "$work/keys")" --ttl 1h --timeout 60s)"
has "the reason" LOCK_LOST "$(as_ann delete "lock_token: \"$token\"" <"$work/keys")"
expect 0 kvctl unlock "$token" --timeout 60s
same "the keys" "$count" "$(present)"

say "the logs grow with the keys, and not with the partitions"
before="$(status_of '.nodes[0].log_bytes')"
same "the verdicts" "[[\"NOT_FOUND\",1],[\"OK\",$count]]" "$({ cat "$work/keys" && echo a/x; } | as_ann delete | verdicts)"
logged=$(($(status_of '.nodes[0].log_bytes') - before))
expect 0 test "$logged" -ge "$size" -a "$logged" -le $((4 * size))
same "the keys" 0 "$(present)"

say "keys that have been moved in parts are found by a new client"
fill
same "the verdicts" "[[\"OK\",$count]]" "$(as_ann move "to: 3" <"$work/keys" | verdicts)"
same "their partitions" "[3]" "$(as_ann where <"$work/keys" | jq -c '[.result[].partition] | unique')"
same "the verdicts" "[[\"OK\",$count]]" "$(as_ann delete <"$work/keys" | verdicts)"
same "the keys" 0 "$(present)"
done_
