#!/usr/bin/env bash
# What clients and operators of a service of kind process may get wrong; its members are processes of this machine.
source "$(dirname "$0")/lib.sh"
cat >vault.yaml <<END
service: vault
kind: process
faults: 1
places:
  - {name: a, address: "127.0.0.1:7400", dir: $work/at}
  - {name: b, address: "127.0.0.1:7402", dir: $work/at}
  - {name: c, address: "127.0.0.1:7404", dir: $work/at}
END

say "a file that is wrong is refused with its line"
while IFS='|' read -r change said; do
    sed "$change" vault.yaml >wrong.yaml
    expect 2 kvctl service deploy wrong.yaml
    has "$change" "$said" "$err"
done <<'END'
s/faults: 1/faults: 2/|wrong.yaml:3: 3 places cannot survive 2 Byzantine programs: 5 are needed
s/process$/machine/|4 are needed
s/process$/machine/; s/faults: 1/faults: 2/|tolerates 1 Byzantine machine, not 2
s/faults/fault/|'fault' is not a known
/kind/d|'kind' is missing
s/:7402/:7401/|a and b both need 127.0.0.1:7401
s/127.0.0.1:7402/10.0.0.256/|b: '10.0.0.256' is not an address
s/127.0.0.1:7402/10.0.0.2/|b: other machines cannot reach a loopback
s/name: b/name: a/|two places called a
s/name: b/name: "b;c"/|'b;c' is not a valid name
1i mode: verify|write order, declared, turns or auto
1i delay: 2s|write a time from 1ms to 1s
s/name: b/name: b, monitor: 9400/|'monitor' takes HOST:PORT
1i partitions: 2|kind process has no 'partitions'
d|is empty
END
sed 's/$/\r/' vault.yaml | iconv -t UTF-16 >windows.yaml
same "the plan from Windows" "$(service plan)" "$(kvctl service plan windows.yaml)"
expect 4 service deploy
has "the zone" "the loss of one zone (this machine)" "$err"
deploy --anyway

say "the workers of a program that forks lose no write"
expect 0 forks "$KV_CLUSTER" workers_lose_no_write
expect 0 kvctl delete workers_lose_no_write --timeout 60s

say "commands on keys work; others are refused"
expect 0 ask mput a 1 b 2
expect 0 ask cas a 1 5
expect 0 ask incr a
expect 0 ask create c 3
expect 0 ask delete b
expect 0 ask scan
same "the rows" "a 6 c 3" "$(xargs <<<"$out")"
seq -f 'long/%04.0f 1' 1200 | xargs -n 200 | while read -ra pairs; do ask mput -q "${pairs[@]}"; done
same "rows of several pages, without a snapshot" 1200 "$(ask scan --prefix long/ | wc -l)"
expect 0 ask delete --prefix long/
for refused in "lock a -- true" "watch" "status" "doctor" "put a 1 --keep-ttl" "scan --reverse" "delete --prefix a --atomic"; do
    # shellcheck disable=SC2086 # words are wanted
    ask $refused 2>err && complain "$refused is served"
    has "$refused" "a BFT service supports" "$(cat err)"
    expect 1 grep 'version 0\|upgrade' <<<"$(cat err)"
done
await 60 service_is '.leader == .members[.members[0].term % 3].place'
mkdir elsewhere && cp vault.kvs elsewhere
await 120 sh -c 'kvctl --cluster elsewhere/vault.kvs --timeout 300ms put a 0 2>&1 | grep NAME.service/client.key'
KV_CLIENT_KEY=vault.service/client.key expect 0 ask --cluster elsewhere/vault.kvs get a
sed 's/$/\r/' vault.kvs | iconv -t UTF-16 >windows.kvs
expect 0 ask --endpoints windows.kvs get a

say "without the key's file, the clients stay as they are"
mv vault.service/client.key moved.key
expect 0 kvctl service deploy vault.yaml --anyway --timeout 200s
expect 1 test -e vault.service/client.key
KV_CLIENT_KEY=moved.key expect 0 ask get a
KV_CLIENT_KEY='' expect 7 ask get a; has "an empty name" "set but empty" "$err"
mv moved.key vault.service/client.key

if [ -x "$KV_BIN/kvgate" ]; then
    say "a gateway warns, is ready, and says what the service lacks"
    kvgate --http 127.0.0.1:8080 >gate.log 2>&1 & # the network is this test's own
    gateway=$!
    http() { curl -sS --noproxy '*' "http://127.0.0.1:8080/$1" "${@:2}"; }
    await 60 http readyz -f
    has "its log" "must trust it" "$(cat gate.log)"
    await 60 http v1/keys/c -f -X PUT -d 3
    expect_soon 0 "no expiry dates, which Redis expiry, Idempotency-Key" http v1/keys/c -X PUT -d 3 -H "Idempotency-Key: 1"
    kill -KILL $gateway
    wait $gateway 2>/dev/null
fi

say "with another key no answer counts"
sed "s/^key: .*/key: $(kvctl service keygen other.key)/" vault.kvs >other.kvs
await 120 exits 6 kvctl --cluster other.kvs --timeout 300ms put a 0
await 120 sh -c 'kvctl --cluster other.kvs --timeout 300ms get a 2>&1 | grep "a service with a different signing key"'
ask get --receipt a >receipt

say "an operator who has lost his directory, and copies it back, destroys nothing"
mv vault.service kept
expect 5 service deploy --anyway
has "the reason" "with a different signing key" "$err"
cp -a kept/. vault.service
expect 5 service deploy --anyway
has "the reason" "already bootstrapped" "$err"
rm vault.service/founding

say "only named clients are served"
echo "clients: [$(kvctl service keygen shop.key)]" >>vault.yaml
deploy
await 120 sh -c 'kvctl --timeout 300ms put a 0 2>&1 | grep "only the clients listed under"'
export KV_CLIENT_KEY=shop.key
expect 0 ask get a
same "the value" 6 "$out"

say "a service is opened only by the word anybody"
sed -i '/^clients:/d' vault.yaml
deploy
await 120 sh -c 'kvctl --timeout 300ms get a 2>&1 | grep "only the clients listed under"'
echo "clients: anybody" >>vault.yaml
deploy
unset KV_CLIENT_KEY
await 120 kvctl --cluster elsewhere/vault.kvs --timeout 5s get a

say "removing that word is refused if there is no generated key to serve instead"
mv vault.service/client.key moved.key
sed -i '/^clients:/d' vault.yaml
expect 4 service deploy --timeout 200s
has "the reason" "anybody is still served" "$err"
echo "clients: anybody" >>vault.yaml
mv moved.key vault.service/client.key

say "an answered write survives the rollback of a counter file by one step"
state="$(home_of b)/counter/state"
halt c kvd
coproc writer { exec kvctl --timeout 60s pipe; }
write() { echo "{\"op\":\"put\",\"key\":\"w\",\"value\":\"$1\"}" >&"${writer[1]}"; read -r said <&"${writer[0]}"; has "the put" '"ok"' "$said"; }
write old
cp "$state" older
write new
for victim in "a kvd" "b kvd" "b kvcounter"; do halt "${victim% *}" "${victim#* }"; done
# shellcheck disable=SC2154 # coproc sets it
kill -KILL "$writer_PID"
cp "$state" newer
cp older "$state"
mv "$(home_of a)/kvd.sh" kvd.sh
service deploy 2>/dev/null
# A slow machine may have ordered the put twice. Then the copy is two steps old, and is refused.
has_recovered() {
    if [ -f newer ] && grep "an old copy" "$(home_of b)/kvd.log"; then halt b kvcounter; mv newer "$state"; service deploy; fi
    kvctl --timeout 5s get w
}
await 200 has_recovered
expect 0 ask get w
same "the value" new "$out"
mv kvd.sh "$(home_of a)/kvd.sh"
deploy

say "a counter whose file is older, damaged or missing never signs again; its member is renewed"
state="$(home_of c)/counter/state"
cp "$state" older
has_moved() { ask incr n; ! cmp -i 176 -n 8 "$state" before; } # the index of its last
for i in 1 2 3; do cp "$state" before; await 120 has_moved; done
halt c kvd
halt c kvcounter
cp older "$state"
expect 5 service deploy
has "older" "an old copy" "$err"
halt c kvcounter
head -c 1024 /dev/zero >"$state"
expect 65 kvcounter run "$state" socket
has "damaged" "is damaged" "$err"
rm "$state"
expect 5 service deploy
has "missing" "c: kvcounter exited: kvcounter: the counter file counter/state is missing" "$err"
await 120 service renew c
await 120 serves_at "a b c"

say "a receipt holds without the service, under its key only, and not for another value"
expect 0 service stop
expect 0 kvctl service verify receipt -o json
same "what it proves" "a 6" "$(jq -r '.key + " " + .value' <<<"$out")"
expect 4 kvctl --cluster other.kvs service verify receipt
for change in 's/\xc4\x016/\xc4\x017/' '1s/a/c/'; do
    echo "kv-receipt-1:$(cut -d: -f2 receipt | base64 -d | LC_ALL=C sed "$change" | base64 -w0)" >forged
    expect 4 kvctl service verify forged
done
done_
