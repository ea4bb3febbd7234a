#!/usr/bin/env bash
# An everyday slip works, or gets a message that names its cause.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$work" || exit
trap 'kvctl cluster destroy -q --dir renamed; kvctl cluster destroy -q --dir restored; kvctl cluster destroy -q --dir open; finish' EXIT
start --nodes 1 --partitions 1
node="$(status_of '.nodes[0].endpoint')"

say "arguments"
expect 2 kvctl lock nightly ./job.sh; has "a path" "put -- before it" "$err"
expect 2 kvctl lock weekly sleep 1; has "a program" "'sleep' looks like a command" "$err"
expect 0 kvctl lock weekly sleep --literal --no-wait
expect 0 kvctl lock key:a key/b; same "two keys" "" "$err"
expect 0 kvctl mput celsius -3.5 small -.1e-3
expect 2 kvctl put k -xyz; has "the word" "'-xyz'" "$err"
expect 0 kvctl get celsius --endpoints " $node, localhost:${node##*:} "; same "value" -3.5 "$out"
sed 's/^cluster: .*/cluster: other/' cluster/cluster.yaml >other.yaml
kvctl get celsius --cluster other.yaml 2>said
has "a refusal's advice" "; check --cluster" "$(cat said)"

say "no output replaces an input"
expect 0 kvctl keygen backup k.key
expect 2 kvctl backup --backup-key k.key ./k.key; has "why" "is the backup key" "$err"
expect 2 kvctl export --cluster other.yaml other.yaml; has "why" "is the cluster file" "$err"

say "compressed backups"
kvctl backup - -q | gzip >b.gz
expect 0 kvctl restore b.gz --nodes 1 --dir restored --secure
expect 0 kvctl get celsius --cluster restored
expect 1 kvctl backup check - < <(head -c -4 b.gz); has "cut off" "gzip data is damaged" "$err"
expect 1 kvctl backup --since b.gz next; has "remedy" "gzip -d" "$err"

say "cluster start clears only another cluster's identity"
expect 0 kvctl keygen --cluster-name demo --nodes 1
KV_IDENTITY=keys/user-admin.pem expect 0 kvctl cluster start -q --dir restored
has "foreign" "unset KV_IDENTITY" "$out"
KV_IDENTITY=restored/keys/user-admin.pem expect 0 kvctl cluster start -q --dir restored
same "its own" 1 "$(wc -l <<<"$out")"

say "a file that the node may not use"
expect 0 kvctl checkpoint --cluster restored
expect 0 kvctl cluster stop --dir restored
chmod 0 restored/node-1/data/state/1/data.mdb
plain=()
[ "$(id -u)" != 0 ] || plain=(setpriv --bounding-set=-all --inh-caps=-all)
expect 1 "${plain[@]}" kvctl cluster start --dir restored
has "file and reason" "state/1/data.mdb: Permission denied" "$err"

say "the gateway"
chosen="127.0.0.2:${node##*:}"
expect 0 kvctl cluster kill gate
expect_soon 0 "gate down" kvctl cluster status
KVGATE_OPTIONS="--http $chosen" start
expect_soon 0 OK kvctl ready "$chosen"
for options in --unknown "--redis ${node#tcp://}" "--endpoints $node"; do
    KVGATE_OPTIONS="$options" expect 1 kvctl cluster restart gate
    has "the remedy" "correct KVGATE_OPTIONS" "$err"
    expect 0 kvctl cluster restart gate
    has "it keeps its address" "$chosen" "$out"
done
for word in --unknown -x -é --help=1 stray; do
    KVGATE_OPTIONS="--console $word" expect 1 kvctl cluster restart gate --dir cluster
    has "the error names the word" "'$word'" "$err"
done

say "advice names the cluster that the command was for"
has "after a refused option" "restart gate --dir cluster'" "$err"
expect 2 kvctl cluster start --zones a --dir cluster; has "after other zones" "destroy --dir cluster'" "$err"
ln -s cluster "my cluster"
expect 2 kvctl cluster start --nodes 7 --dir "my cluster"; has "after another size" "destroy --dir my\\ cluster'" "$err"
expect 2 kvctl cluster kill 7 --dir cluster; has "after a wrong node" "status --dir cluster'" "$err"
expect 2 kvctl cluster kill 7; has "without the option" "'kvctl cluster status'" "$err"
expect 0 kvctl user add ann --role reader --cluster cluster; has "after a new user" "secure --dir cluster'" "$err"
expect 0 kvctl restore b.gz --nodes 1 --dir open --no-secure
expect 0 kvctl cluster stop --dir open
expect 9 kvctl status --cluster open --timeout 100ms; has "after silence" "start --dir open'" "$err"
ln -s open "my open"
expect 9 kvctl status --cluster "my open/cluster.yaml" --timeout 100ms; has "with its file" "start --dir my\\ open/cluster.yaml'" "$err"
mv open "not open"; expect 9 kvctl cluster status --dir "not open" --timeout 100ms; mv "not open" open
has "on stdout" "/not\\ open'" "$out"
expect 0 kvctl status --cluster cluster --timeout 60s; has "in the status" "secure --dir cluster'" "$out"
KV_ENDPOINTS="$node" expect 0 kvctl status --timeout 60s; has "with a variable" "secure --dir DIR'" "$out"
mkdir etc && cp open/cluster.yaml etc
expect 9 kvctl status --cluster etc/cluster.yaml --timeout 100ms; has "no advice to start an operator's file here" "start --dir DIR'" "$err"
expect 0 kvctl user add bob --role reader --endpoints "$node"; has "nor to secure the default cluster" "secure --dir DIR'" "$err"

say "a gateway with TLS"
expect 0 kvctl cluster restart gate
expect 5 kvctl ready "https://$chosen" --timeout 1s
expect 0 openssl req -x509 -newkey ed25519 -nodes -subj /CN=gate -keyout tls.key -out tls.crt
KVGATE_OPTIONS="--tls-cert $work/tls.crt --tls-key $work/tls.key --http $chosen" expect 0 kvctl cluster restart gate
has "its address" "https://$chosen" "$out"
expect_soon 0 OK kvctl ready
expect 0 kvctl cluster pause gate
expect 5 kvctl ready --timeout 200ms; has "why" "timed out" "$err"
expect 0 kvctl cluster resume gate

say "a copied and a renamed directory"
cp -al cluster copy
expect 5 kvctl ready --dir copy
expect 0 kvctl cluster stop --dir copy
expect 0 kvctl put last 1
mv cluster renamed
expect 0 kvctl cluster stop --dir renamed
expect 0 flock -n renamed/node-1/data/LOCK true
expect 1 test -e cluster
start --dir renamed
mv renamed cluster
start
expect 0 kvctl incr last; same "its data" 2 "$out"
expect 0 kvctl checkpoint

say "a removed node stays down"
expect 0 kvctl cluster add-node
expect 0 kvctl node remove 1 --timeout 60s
expect 0 kvctl cluster stop
rm -r cluster/node-1/data
expect 0 kvctl cluster start -o json
same "nodes" "down running" "$(jq -r '.nodes[].state' <<<"$out" | xargs)"
expect 0 kvctl get last
# A node that runs while its directory is renamed may miss its files, and rightly says so.
alarms_expected=1
expect 0 grep -q "unless that was only moved" cluster/node-1/log
same "other alarms" "" "$(grep -h ALARM cluster/node-*/log | grep -vE "data were deleted|checkpoint was deleted")"
done_
