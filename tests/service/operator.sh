#!/usr/bin/env bash
# The operator's commands do what they report, or fail; and a replaced replica is sent no more data.
# Tests rules 22 to 24 of bft.md.
source "$(dirname "$0")/lib.sh"
monitored=1
describe process 4

say "a name that is a loopback address on its host is named as the cause"
printf '127.0.0.1 localhost\n127.0.1.1 berlin\n' >hosts
if mount --bind hosts /etc/hosts; then
    sed 's/address: 10.0.0.1/address: berlin/' vault.yaml >named.yaml
    expect 5 kvctl service deploy named.yaml
    has "the cause" "a: on that host berlin resolves to 127.0.1.1" "$err"
    rm -r vault.service
fi

say "the first deploy keeps a CA that it is given"
mkdir -p vault.service/keys
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /O=vault/CN=ours -days 1000 -keyout ca.key -out ca.crt 2>/dev/null
(umask 077 && cat ca.key ca.crt >vault.service/keys/authority.pem)
deploy --kvd "$KV_BIN/kvd-liar"
expect 0 openssl verify -CAfile ca.crt <(openssl x509 -in vault.service/keys/node-1.pem)

say "one deploy is enough after a counter has died; it also rotates a large log"
halt b kvcounter
truncate -s 20M "$(home_of c)/kvd.log"
deploy
expect 0 test "$(stat -c %s "$(home_of c)/kvd.log")" -lt 1000000 -a -s "$(home_of c)/kvd.log.1"

say "what cannot be applied is reported"
cp vault.yaml good.yaml
sed -i 's/address: 10.0.0.2,/address: "10.0.0.2:7500",/' vault.yaml
expect 4 service deploy
has "the address" "b still serves at 10.0.0.2:7400" "$err"
mkdir code && echo text >code/junk.so
describe process 4 "procedures: code"
expect 5 service deploy
has "the file" "junk.so: a: kvd cannot load the procedure file" "$err"
sed "s,dir: $work/at,dir: $work/elsewhere," good.yaml >vault.yaml
expect 4 service destroy --yes
has "the reason" "still answers" "$err"
cp good.yaml vault.yaml
deploy
has "the unit" "--interval 2000ms" "$(service tend --unit --interval 2s)"

say "'clients:' is applied while a replica is Byzantine"
touch "$(home_of a)/lie-answers"
expect 0 ask put a 1
is_found_out() { ask get a; service_is '.members[0].state == "lies"'; }
await 120 is_found_out
rm "$(home_of a)/lie-answers"
describe process 4 "clients: [$(kvctl service keygen shop.key)]"
deploy
expect_soon 5 "only the clients listed under" kvctl --timeout 300ms get a
export KV_CLIENT_KEY=shop.key

say "a replica that was replaced while its host could not be reached gets no later entry"
touch down-a
is_replaced() { service replace a; serves_at "b c d"; }
await 300 is_replaced
expect 0 ask put brief 1 --ttl 1s
index=$(ask service receipt brief proof -o json | jq .index)
await 120 exits 3 ask get brief # meanwhile it has asked each member for entries
expect 0 figure_is 1 executed_index -lt "$index"
done_
