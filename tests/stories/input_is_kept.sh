#!/usr/bin/env bash
# What people load is executed, or stderr says which lines were not and why.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
start --nodes 1 --partitions 2
put() { printf '{"op":"put","key":"%s","value":"v"%s}' "$1" "${2:-}"; }

say "pipe counts the lines that failed"
{ put a && printf '\n\n' && put "$(printf '%0481d' 0)" && printf '\nnonsense\n'; } >"$work/lines"
expect 0 kvctl pipe --no-strict <"$work/lines"
expect 1 kvctl pipe <"$work/lines"
has "too long" "1 line failed with TOO_LARGE (line 3)" "$err"
has "no JSON" "1 line failed with BAD_REQUEST (line 4)" "$err"
expect 1 kvctl pipe < <(head -n 3 "$work/lines")
expect 0 kvctl pipe <<<'{"op":"put_if_absent","key":"a","value":"1"}
{"op":"cas","key":"a","expect":"x","value":"1"}
{"op":"delete","keys":["a","none"]}'
same "answers are no failures" "" "$err"
expect 1 kvctl pipe <"$work"
has "a directory" "cannot be read" "$err"

say "it takes arrays of lines and whole reals, and names other forms"
expect 0 kvctl pipe < <(printf '[\r\n  %s,\r\n  %s\r\n]\r\n' "$(put r1 ',"ttl":3600.0')" "$(put r2)")
same "rows" "r1 v r2 v" "$(kvctl scan --prefix r | xargs)"
expect 1 kvctl pipe <<<"$(put r3 ',"ttl":1.5')"
expect 1 kvctl pipe <<<"[$(put r3),$(put r4)]"
has "array" "jq -c" "$err"
expect 1 kvctl pipe < <(printf '%s\r' "$(put r3)" "$(put r4)")
has "CR" "not CR alone" "$err"
expect 2 kvctl txn < <(printf 'put a 1 # first\rput b 2\n')
has "txn" "line ends are mixed" "$err"

say "a locked key is named"
expect 0 kvctl mput k old l old
token="$(kvctl lock k --ttl 5m)"
for command in "move k --to 1" "move k l --to 2" "ttl k"; do
    # shellcheck disable=SC2086
    expect_soon 4 "'k' has been locked" kvctl $command --timeout 500ms
done
briefly() { kvctl pipe --timeout 500ms <<<"$1"; }
expect_soon 1 "1 line failed with LOCKED (line 1): 'k' has been locked" briefly '{"op":"get","key":"k"}'
write_names_lock() { exits 6 briefly "$(put k)" >"$work/write" && grep "'k' has been locked" "$work/write"; }
await 60 write_names_lock
expect 0 kvctl unlock "$token"
kvctl lock k --ttl 1ms -- true 2>"$work/short"
expect 1 grep -E 'UNAVAILABLE|not answered' "$work/short"

say "a call that was asked to wait is not slow"
use_procedures examples
expect 0 kvctl log --slow 2s
expect 4 kvctl call '{q}' take --wait 2500ms
same "slow calls" 0 "$(kvctl slow | grep -c '{q}')"

say "the limit on procedure files is named"
for i in {1..32}; do echo >"$KV_CLUSTER/procedures/p$i.so"; done
expect 4 kvctl procedures use other
has "limit" "has 33 files, and a node reads at most 32" "$err"

say "YAML files"
good='cluster: demo\npartitions: 1\nnodes:\n  - id: 1\n    endpoint: tcp://127.0.0.1:1\n'
# refused TEXT REASON: as a cluster file and as a service file.
refused() {
    printf '%b' "$1" >"$work/bad.yaml"
    expect 78 kvd --config "$work/bad.yaml" --node 1 --dir "$work/none"
    has "kvd" "bad.yaml:$2" "$err"
    expect 2 kvctl service plan "$work/bad.yaml"
    has "service" "bad.yaml:$2" "$err"
}
refused "$(printf '[%.0s' {1..65000})" "1: lists and mappings are nested"
refused "${good/    endpoint/\\tendpoint}" "5: this line is indented with a tab"
refused "${good/partitions: /partitions:\\xc2\\xa0}" "2: this line has a no-break"
refused "$good# Gr\xfc\xdfe\n" "6: invalid"
{ echo --- && cat "$KV_CLUSTER/cluster.yaml" && printf -- '# a\xc2\xa0comment\n---\n'; } >"$work/marked.yaml"
expect 0 kvctl get k --cluster "$work/marked.yaml"
same "warnings about an empty document and a comment" "" "$err"

say "a second document is not passed over"
for rest in 'security: keys' '[not: YAML'; do
    { cat "$KV_CLUSTER/cluster.yaml" && printf -- '---\n%s\n' "$rest"; } >"$work/two.yaml"
    expect 2 kvctl get k --cluster "$work/two.yaml"
    has "kvctl" "a second YAML document" "$err"
    expect 78 kvd --config "$work/two.yaml" --node 9 --dir "$work/none"
    has "kvd" "a second YAML document" "$err"
    same "kvd has not gone on" 0 "$(grep -c "has no node 9" <<<"$err")"
done
printf '%b' 'service: vault\nkind: crash\nfaults: 1\nplaces:\n' >"$work/service.yaml"
for i in 1 2 3; do
    printf '  - {name: p%s, address: 127.0.0.%s, run: env A=a\xc2\xa0b}\n' "$i" "$i"
done >>"$work/service.yaml"
expect 2 kvctl service plan "$work/service.yaml"
has "a service" "service.yaml:5: this line has a no-break" "$err"

say "with the cluster down, every line is counted"
expect 0 kvctl cluster stop
expect 1 kvctl pipe --timeout 200ms < <(for i in {1..7}; do put "$i" && echo; done)
has "down" "7 lines failed with UNAVAILABLE (lines 1, 2, 3, 4, 5, ...)" "$err"
done_
