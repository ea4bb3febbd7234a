#!/usr/bin/env bash
# Certificates of an operator's own authority: any order, the earliest expiry, and safe reloads.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
keys="$KV_CLUSTER/keys"
cd "$work" || exit 1
umask 077

# sign NAME ISSUER SUBJECT OPTION...: NAME.key and NAME.crt, by `openssl ca`, which can set dates.
printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\nunique_subject=no\ndefault_md=default\npolicy=p\n[p]\n[signs]\nbasicConstraints=critical,CA:true\n[leaf]\nbasicConstraints=CA:false\n' >ca.cnf
: >index
sign() {
    openssl req -newkey ed25519 -nodes -keyout "$1.key" -subj "$3" -out request
    openssl ca -batch -notext -preserveDN -config ca.cnf -cert "$2.crt" -keyfile "$2.key" -in request -out "$1.crt" "${@:4}"
} 2>>openssl.log
# A new authority often has the name of the old one.
root() { openssl req -x509 -newkey ed25519 -nodes -keyout "$1.key" -out "$1.crt" -subj /CN=root -days "$2" 2>>openssl.log; }
leaf() { sign "$1-$2" "$3" "/O=demo/OU=$1/CN=$2" -extensions leaf -days 365 "${@:4}"; }
# give NAME FILE...
give() { cat "${@:2}" >next.pem && mv next.pem "$keys/$1.pem"; }
warns() { await 20 status_is ".warnings | any(contains(\"$1\"))"; }
expires_after() { status_is ".nodes[$1].key_ends > now + $2 * 86400"; }

say "chains in any order, and files that their group may read"
KV_SECURE='' start --secure
expect 0 kvctl cluster stop
root old 400
root new 400
sign middle old /CN=middle -extensions signs -days 2
for id in 1 2 3; do leaf node $id middle; done
leaf user admin middle
give node-1 node-1.key node-1.crt middle.crt old.crt
give node-2 old.crt middle.crt node-2.crt node-2.key
give node-3 middle.crt node-3.key old.crt node-3.crt middle.crt
give user-admin old.crt user-admin.crt middle.crt user-admin.key
chmod 440 "$keys/node-1.pem"
chmod 640 "$keys/node-2.pem" "$keys/user-admin.pem"
KV_SECURE='' start
expect 0 kvctl put a 1
cat user-admin.key node-1.crt old.crt >mixed.pem
expect 7 kvctl get a --identity mixed.pem
has "reason" "no certificate for its private key" "$err"

say "the earliest expiry of the chain counts"
warns "node 3 expires within 2 days, together with a CA"
for command in status "cluster status" doctor; do
    # shellcheck disable=SC2086
    has "$command" "this user expires within 2 days" "$(kvctl $command --timeout 30s)"
done
monitor="$(status_of '.nodes[0].monitor')"
same "metric" "$(date -d "$(openssl x509 -in middle.crt -noout -enddate | cut -d= -f2)" +%s)" \
    "$(curl -s "$monitor/metrics" | sed -n 's/^kv_certificate_expiry_timestamp_seconds //p')"
cat old.crt node-1.crt middle.crt >gate.crt
kvgate --http 127.0.0.1:0 --tls-cert gate.crt --tls-key node-1.key >/dev/null 2>gate.log &
gate=$!
await 20 grep -q "tls-cert.* expires within 2 days" gate.log
await 20 grep -q "identity.* expires within 2 days" gate.log
kill $gate
wait $gate

say "a renewed authority that is not valid yet does not hide the valid one"
openssl req -new -key middle.key -subj /CN=middle -out request
openssl ca -batch -notext -preserveDN -config ca.cnf -cert old.crt -keyfile old.key -in request \
    -out future.crt -extensions signs -days 300 -startdate "$(date -u -d '10 days' +%Y%m%d%H%M%SZ)" 2>>openssl.log
cat user-admin.key user-admin.crt future.crt middle.crt old.crt >renewed.pem
expect 0 kvctl get a --identity renewed.pem

say "a renewed file that lacks its intermediate authority is not taken"
leaf node 3 middle
give node-3 node-3.key node-3.crt old.crt
warns "lacks the intermediate CA"
give node-3 node-3.key node-3.crt middle.crt old.crt
await 20 status_is '.warnings | any(contains("lacks the intermediate CA")) | not'

say "a file of a foreign authority is not taken"
leaf node 1 new
give node-1 node-1.key node-1.crt new.crt
warns "is not from the current CA"

say "nor one that a peer does not trust yet; it is taken when all do"
give node-1 node-1.key node-1.crt new.crt old.crt
warns "would disconnect this node"
give node-2 old.crt middle.crt node-2.crt node-2.key new.crt
warns "would disconnect this node from node 3"
await 30 status_is '.healthy'
give user-admin old.crt user-admin.crt middle.crt user-admin.key new.crt
give node-3 middle.crt node-3.key old.crt node-3.crt new.crt
await 20 expires_after 0 300
await 20 kvctl status # its peers have connected again

say "nor one that drops the authority of a peer"
give node-1 node-1.key node-1.crt new.crt
warns "would disconnect this node"

say "one that is not valid yet is taken when it is"
leaf node 2 new -startdate "$(date -u -d '4 seconds' +%Y%m%d%H%M%SZ)"
give node-2 node-2.key node-2.crt new.crt old.crt
await 30 expires_after 1 300
await 20 kvctl status
done_
