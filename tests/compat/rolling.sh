#!/usr/bin/env bash
# rolling.sh VERSION: nodes go from that release to this one, back, and forward again, and then the
# level rises. All the time the programs of both versions run a bank, watch, and serve Redis and HTTP.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/compat/lib.sh
. "$(dirname "$0")/lib.sh"

release="$1"
held=49
declare -A bins=([old]="$KV_RELEASED/bin" [new]="$KV_BIN")
started=()
trap 'touch "$work/stop"; kill "${started[@]}" 2>/dev/null; finish' EXIT
count=0

bank() {
    until [ -e "$work/stop" ]; do
        for bin in "${bins[@]}"; do
            "$bin/kvbench" bank --accounts 40 --clients 2 --moves 20 --seconds 1 --timeout 20s -o json || return 1
        done
    done
}
door() { sed -n "s/^$2 //p" "$work/$1.gate"; }
# Restarts in quick succession may leave a watch a gap, after which it lists again. So only the last change is certain.
has_seen() { cut -f5 "$work/$1.watch" | grep -x "$count"; }

top_fits_the_release() { kvctl top --count 1 --interval 200ms -o json | strict_jq -en "input | .rate > 0 and .oracle_share != null"; }

# Each program of each version adds one to a key that moves.
use_programs() {
    for version in old new; do
        expect 0 "${bins[$version]}/kvctl" incr counter --timeout 20s
        same "the $version gate counts" $((count += 2)) "$(redis-cli -u "redis://$(door $version redis)" incr counter)"
        same "and serves HTTP" $count "$(curl --noproxy '*' -sS "$(door $version http)/v1/keys/counter")"
        expect 0 "${bins[$version]}/kvctl" move counter --to $((count / 2 % 3 + 1)) --timeout 20s
        expect 0 "$work/$version.hello" "$endpoints"
    done
}

# roll VERSION: one node after the other, with the level held.
roll() {
    say "node by node to the $1 version"
    for node in 1 2 3; do
        expect 0 kvctl checkpoint $node --timeout 60s # for the next program to read
        KV_LEVEL_MAX=$held expect 0 kvctl cluster restart $node --kvd "${bins[$1]}/kvd" --timeout 60s
        await 60 kvctl status
        [ $node != 2 ] || use_programs
        [ $node != 2 ] || await 60 top_fits_the_release
    done
    await 30 status_is ".level == $held"
}

check_library
read -ra libraries < <(pkg-config --libs libzmq gnutls libsodium libxxhash)
hello=(cc -I"$source/client/lib" -I"$source" "$source/docs/examples/client_hello.c")
expect 0 "${hello[@]}" "$KV_RELEASED/client/lib/libkv.a" "${libraries[@]}" -o "$work/old.hello"
expect 0 "${hello[@]}" ${KV_SANITIZE:+-fsanitize=$KV_SANITIZE} "$KV_LIBRARY" \
    -Wl,-rpath,"$(dirname "$KV_LIBRARY")" -o "$work/new.hello"

say "nodes of version $release"
PATH="${bins[old]}:$PATH" start --nodes 3 --partitions 3
endpoints="$(kvctl status -o json | jq -r '[.nodes[].endpoint] | join(",")')"
for version in old new; do
    "${bins[$version]}/kvgate" --redis 127.0.0.1:0 --http 127.0.0.1:0 --timeout 20s >"$work/$version.gate" &
    started+=($!)
    await 20 grep http "$work/$version.gate"
done
[ "$failures" = 0 ] || done_
bank >"$work/bank.json" 2>"$work/bank.err" &
banker=$!
expect 0 kvctl put counter $count
for version in old new; do
    "${bins[$version]}/kvctl" watch counter --list >"$work/$version.watch" 2>"$work/$version.said" &
    started+=($!)
    await 20 has_seen $version
done
use_programs
for version in old new; do await 20 has_seen $version; done

roll new
roll old
roll new

say "below level 50 a TTL is a duration, which is kept, and a step has no lease of its own"
lease="$(kvctl session open --ttl 10m --timeout 20s)"
expect 0 "${bins[old]}/kvctl" put duration 1 --ttl 1h --timeout 20s
expect 0 kvctl txn --timeout 20s <<<"put dated 1 ttl=1h"
refusal="$(kvctl txn --timeout 20s < <(echo "put leased 1 lease=$lease"; printf 'put beside%s 1\n' {1..16}) 2>&1)"
has "the refusal" "needs feature level 50" "$refusal"
has "its status, also across partitions" REFUSED "$refusal"

say "the level rises"
expect 0 kvctl upgrade --timeout 60s
await 20 status_is '.level == .nodes[0].level_max'
expect 0 kvctl txn --timeout 20s <<<"put leased 1 lease=$lease"
expect 0 "${bins[old]}/kvctl" put date 1 --ttl 1h --timeout 20s
same "the rows with a date in the old export" "date dated" \
    "$("${bins[old]}/kvctl" export --prefix d --timeout 20s | jq -r 'select(.expires_at_ms).key' | xargs)"
same "and in the new one" "date dated duration" "$(kvctl export --prefix d --timeout 20s | jq -r 'select(.expires_at_ms).key' | xargs)"
use_programs
touch "$work/stop"
wait "$banker"
ended=$?
same "the bank ends well: $(cat "$work/bank.err")" 0 "$ended"
expect 0 jq -es 'length >= 2 and all(.correct) and (map(.transfers.ok) | add > 0)' "$work/bank.json"
for version in old new; do await 20 has_seen $version; done

say "at the new level: positions, output fields and exit codes of version $release"
expect_soon 5 "ends; --from" "${bins[old]}/kvctl" watch counter --timeout 100ms
from="$(sed -n 's/^kvctl: watch: ends; --from //p' <<<"$err")"
use_programs
expect 0 kvctl watch counter --from "$from" --count 4 --timeout 20s
same "changes, in order" "$(seq $((count - 3)) $count)" "$(cut -f5 <<<"$out")"
await 60 "${bins[old]}/kvctl" status
for command in status "node list" "partition list" "cluster status" "where counter"; do
    # shellcheck disable=SC2086 # its words
    check_fields $command
done

say "the nodes count its commands, and its top reads their counts"
spanning_mputs() {
    for url in $(status_of '.nodes[].monitor'); do curl --noproxy '*' -sS "$url/metrics"; done |
        awk '$1 == "kv_operations_spanning_total{command=\"mput\"}" { sum += $2 } END { print sum + 0 }'
}
before="$(spanning_mputs)"
read -ra pairs < <(printf 'counted%s 1 ' {1..30})
expect 0 "${bins[old]}/kvctl" mput "${pairs[@]}" --timeout 20s
same "spanning MPUTs" $((before + 1)) "$(spanning_mputs)"
expect 0 "${bins[old]}/kvctl" top --count 1 --interval 200ms --timeout 20s

say "it reads and changes a cluster map that has labels and preferences, and they stay"
expect 0 kvctl node label 1 db1 --zone east
expect 0 kvctl leader prefer east 2
expect 0 "${bins[old]}/kvctl" rebalance off
has "the machine" db1 "$(kvctl node list)"
has "the zone" east "$(kvctl node list)"
same "the preference" "east 2" "$(kvctl leader prefer -o json | jq -r .preferred)"

say "its own tests of the gateway, with these programs"
# libmicrohttpd 1.0 answers an unknown transfer coding itself, also in the released gateway.
! pkg-config --atleast-version=1.0 libmicrohttpd || sed -i 's/(501, "Transfer/(400, "Transfer/' "$source/tests/gate/test_http.py"
# They check that the release's OpenAPI file names every field and step. Later versions may add some.
sed -i '/"Answer"\]\["additionalProperties"\] = False/d' "$source/tests/gate/openapi.py" 2>/dev/null
sed -i 's/assertCountEqual(\[word.split()\[0\] for word in words\], \[step\[0\] for step in used\])/assertLessEqual({step[0] for step in used}, {word.split()[0] for word in words})/' \
    "$source/tests/gate/test_http.py"
# A failed line now makes kvctl pipe exit with 1.
sed -i 's/kvctl("pipe", "-q", input=lines)/kvctl("pipe", "-q", input=lines, check=False)/' "$source/tests/gate/test_http.py"
# A pipe reads only UTF-8 now, and refuses UTF-16.
sed -i 's/for encoding in ("utf-8", "utf-16-le"):/for encoding in ("utf-8",):/' "$source/tests/gate/test_http.py"
expect 0 env -C "$source/tests/gate" /usr/bin/python3 -B -W ignore -m unittest test_http test_zeromq
done_
