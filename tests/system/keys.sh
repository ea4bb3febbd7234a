#!/usr/bin/env bash
# Keys are found without being named, renewed while all runs, and needed where other machines can come.
. "$(dirname "$0")/own_network.sh"
keys="$KV_CLUSTER/keys" file="$KV_CLUSTER/cluster.yaml"
mkdir "$KV_CLUSTER"
cd "$work" || exit 1
describe() {
    printf '# Made by kvctl cluster start.\ncluster: demo\npartitions: 1\nnodes:\n'
    for id in 1 2 3; do echo "  - {id: $id, endpoint: 'tcp://127.0.0.1:740$id', listen: 'tcp://$1:740$id'}"; done
}
elsewhere() { env -u KV_CLUSTER kvctl --endpoints 127.0.0.1:7402 "$@"; }

say "without keys no store is founded where others reach it"
expect 78 kvd --dev --listen 0.0.0.0:7400
has "advice" "security: none" "$err"
describe '*' >"$file"
for id in 1 2 3; do
    timeout 30 kvd --config "$file" --node $id --dir "refused-$id" 2>/dev/null &
    nodes[id]=$!
done
for id in 1 2 3; do expect 78 wait "${nodes[id]}"; done

say "one that exists goes on there only if its file says so; then an emptied node does too"
describe 127.0.0.1 >"$file"
KV_SECURE='' start
expect 0 kvctl put a 1
kvctl cluster kill 1 2 3 -q
describe '*' >"$file"
rm -r "$KV_CLUSTER/node-3/data"
for id in 1 3; do expect 78 timeout 30 kvd --config "$file" --node $id --dir "$KV_CLUSTER/node-$id/data"; done
echo "security: none" >>"$file"
KV_SECURE='' start
await 30 kvctl status
has "status" "kvctl cluster secure" "$(kvctl status --timeout 30s)"
has "log" "kvctl cluster secure" "$(cat "$KV_CLUSTER/node-3/log")"

say "a file in UTF-16 is not edited"
cp "$file" "$work/plain" && iconv -t UTF-16 "$work/plain" >"$file"
expect 1 kvctl cluster secure
has "the cause" "save it as UTF-8" "$err"
cp "$work/plain" "$file"

say "closed, its key is found by its id"
expect 0 kvctl cluster secure
same "modes" 600 "$(stat -c %a "$keys"/* | sort -u)"
expect 0 elsewhere get a
XDG_CONFIG_HOME="$work/none" expect 7 elsewhere get a
has "reason" "requires a client certificate" "$err"
KV_TRANSPORT=zeromq expect 7 kvctl get a
expect 78 kvd --dev --transport zeromq --security keys
chmod 644 "$keys/user-admin.pem"
expect 7 kvctl status
has "advice" "chmod 600" "$err"
chmod 600 "$keys/user-admin.pem"

say "a lost line does not open it, and libzmq does not serve it"
describe '*' >"$file"
kvctl cluster kill 3 -q
expect 78 kvd --config "$file" --node 3 --dir "$KV_CLUSTER/node-3/data" --transport zeromq
has "reason" "does not support TLS" "$err"
expect 78 kvd --config "$file" --node 3 --dir "$KV_CLUSTER/node-3/data" --identity "$keys/node-2.pem"
expect 0 kvctl cluster restart 3
await 30 status_is 'all(.nodes[]; .security == "keys")'

say "certificates are renewed while it runs; a broken one is not taken"
expect 0 kvctl keygen node 2 --days 10
await 30 status_is '.warnings | any(contains("node 2 expires within 10 days"))'
truncate -s 400 "$keys/node-2.pem"
await 30 status_is '.warnings | any(contains("truncated"))'
expect 0 kvctl keygen node 2
await 20 status_is '.healthy and .warnings == []'

say "a restore founds a store, too"
expect 0 kvctl backup saved.kvb
describe '*' >keyless.yaml
expect 78 kvd restore --config keyless.yaml --node 1 --dir restored saved.kvb
expect 0 kvd restore --config "$file" --node 1 --dir restored saved.kvb
expect 0 test -e restored/CLOSED

say "the authority is changed while it runs"
expect 0 kvctl keygen --cluster keyless.yaml
cp -a "$keys" before
reloads() { grep -c 'reloaded the identity file' "$KV_CLUSTER/node-$1/log"; }
has_reloaded() { [ "$(reloads "$1")" -gt "${reloaded[$1]}" ]; }
for step in "before keys" "keys before" "keys keys"; do
    for id in 1 2 3; do reloaded[id]="$(reloads $id)"; done
    for name in node-1 node-2 node-3 user-admin; do
        (umask 077 && { cat "${step% *}/$name.pem" && sed -n '/BEGIN CERT/,$p' "${step#* }/authority.pem"; } >next.pem)
        mv next.pem "$keys/$name.pem"
        expect 0 kvctl put a 1 --timeout 20s
    done
    for id in 1 2 3; do await 30 has_reloaded $id; done # a node that skips a step refuses the next
    await 20 kvctl status
done
await 20 exits 7 kvctl get a --identity before/user-admin.pem
cp -p "$keys/user-admin.pem" former.pem
expect 0 kvctl cluster destroy -q
same "left behind" "" "$(find "$KV_CLUSTER" "$XDG_CONFIG_HOME/kv" -mindepth 1 2>/dev/null)"

say "an operator's own authority; a store that is founded with keys is closed"
umask 077
mkdir -p "$keys"
describe '*' >"$file"
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -subj /CN=company 2>/dev/null
issue() {
    openssl req -newkey ed25519 -nodes -keyout own.key -subj "/O=$1/OU=$2/CN=$3" | openssl x509 -req -CA ca.crt -CAkey ca.key -out own.crt
    cat own.key own.crt ca.crt
} 2>/dev/null
for id in 1 2 3; do issue demo node $id >"$keys/node-$id.pem"; done
issue demo user admin >"$keys/user-admin.pem"
issue other user admin >other.pem
KV_SECURE='' start
await 30 status_is 'all(.nodes[]; .security == "keys")'
expect 0 kvctl put a 1
expect 7 kvctl get a --identity former.pem
has "reason" "a different CA" "$err"
expect 7 kvctl get a --identity other.pem
has "reason" "another cluster" "$err"
timeout 10 openssl s_client -quiet -connect 127.0.0.1:7401 </dev/null >told 2>/dev/null
expect 0 grep -a "presented no node or user certificate" told
printf 'GET / HTTP/1.0\r\n\r\n' >/dev/tcp/127.0.0.1/7401
await 30 status_is '.healthy and .nodes[0].refused > 1'
done_
