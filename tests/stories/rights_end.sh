#!/usr/bin/env bash
# Rights count as they are now, also for what waits; they never grow in silence; the audit tells outcomes.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
trap 'kill -9 $(jobs -p) 2>/dev/null; finish' EXIT
keys="$KV_CLUSTER/keys"
as() { kvctl --identity "$keys/user-$1.pem" "${@:2}"; }
queued() { [ "$(kvctl locks | grep -c "^$1")" = "$2" ]; }

# Each group has a node of its own, so no partition has a replica of the oracle beside it.
start --secure --nodes 3 --replicas 1
for user in ann bob; do
    expect 0 kvctl user add $user --role writer --prefix $user/ --prefix "{$user}" --prefix both/
    expect 0 kvctl keygen user $user
done

say "a lease is its user's"
bobs="$(as bob session open --ttl 5m)" anns="$(as ann session open --ttl 5m)"
for key in 1 2 3 4; do
    expect 7 as ann put ann/$key 1 --session "$bobs"
    has "reason" "lease belongs to another user" "$err"
    expect 0 as ann put ann/$key 1 --session "$anns"
done
expect 0 kvctl put admin 1 --session "$anns"
same "leases in her list" "$anns" "$(as ann session list -o json | jq -r '.. | select(.kind? == "session").id')"
expect 4 as ann put ann/1 1 --session 1732700000000.1

say "tags of others are not listed"
use_procedures examples
for user in ann bob; do expect 0 kvctl procedures mode "{$user}" verify; done
same "her tags" "{ann}" "$(as ann procedures list -o json | jq -r '.modes[].tag')"
same "all tags" 2 "$(kvctl procedures list -o json | jq '.modes | length')"

say "a command under a lock ends when its user may no longer renew it"
as bob lock bob/held --ttl 6s -- sleep 300 2>/dev/null &
holder=$!
await 20 queued bob/held 1
expect 0 kvctl user add bob --role reader --prefix bob/

say "what waits ends when its prefix is taken away, and a lock is not renewed"
expect 0 kvctl put both/1 secret
token="$(kvctl lock both/1 --ttl 5m)"
as ann lock both/2 --ttl 6s -- sleep 300 2>/dev/null &
await 20 queued both/2 1
as ann lock both/1 --timeout 5m -- true 2>"$work/lock" &
locker=$!
await 20 queued both/1 2
as ann append both/1 ! --timeout 5m >"$work/append" 2>&1 &
writer=$!
as ann get both/1 --timeout 5m >"$work/get" 2>&1 &
reader=$!
as ann call '{ann}' take --wait 60s >"$work/call" 2>&1 &
as ann lock ann/1 -- true
expect 0 kvctl user add ann --role writer --prefix ann/
same "no warning when rights shrink" "" "$(grep warning <<<"$err")"
for what in lock append get call; do await 20 grep -q "outside the user's prefixes" "$work/$what"; done
expect 0 kvctl unlock "$token"
expect 6 wait $locker
expect 7 wait $reader
wait $writer
await 60 queued both/2 0
expect 4 wait "$holder" # only now, so that both locks expire at the same time
expect 0 kvctl user add bob --role writer --prefix bob/ --prefix "{bob}" --prefix both/

say "a user gets all keys only if that is spelled out"
users="$(kvctl user list)"
expect 2 kvctl user add ann --role writer --password -q <<<sesame
has "the remedy" "--all-keys" "$err"
expect 2 kvctl user add bob --role admin
expect 2 kvctl user add bob --role writer --prefix b --all-keys
same "the users" "$users" "$(kvctl user list)"
expect 0 kvctl user add ann --role writer --all-keys --password -q <<<sesame
expect 0 kvctl user add bob --role writer --prefix b
expect 0 kvctl user add bob --role admin --all-keys
same "their prefixes" "[]" "$(kvctl user list -o json | jq -c '[.users[] | select(.name == "ann" or .name == "bob").prefixes[]]')"

say "the backup of a secured cluster is restored without TLS only if that is asked for"
copy() { env -u KV_IDENTITY KV_CLUSTER="$work/restored" "$@"; }
expect 0 kvctl backup "$work/saved.kvb"
expect 0 copy kvctl restore "$work/saved.kvb" --nodes 1 --timeout 60s
has "the way back" "--no-secure" "$err"
expect 0 copy kvctl user list --timeout 60s
expect 0 grep -x 'security: keys' "$work/restored/cluster.yaml"
expect 0 copy kvctl user remove admin
expect 0 copy kvctl backup "$work/other-admins.kvb" --identity "$work/restored/keys/node-1.pem"
expect 0 copy kvctl cluster destroy
expect 0 copy kvctl restore "$work/other-admins.kvb" --nodes 1 --timeout 60s
expect 0 copy kvctl user list --timeout 60s
grep -v '^security:' "$work/restored/cluster.yaml" >"$work/open.yaml"
expect 0 copy kvctl cluster destroy
expect 0 copy kvctl restore "$work/saved.kvb" --nodes 1 --timeout 60s --no-secure
expect 0 test ! -e "$work/restored/keys"
expect 0 copy kvctl cluster destroy
expect 78 kvd restore --config "$work/open.yaml" --node 1 --dir "$work/node" "$work/saved.kvb"
has "the remedy" "--security none" "$err"
expect 0 test ! -e "$work/node" -a ! -e "$work/node.restoring"
expect 0 kvd restore --config "$work/open.yaml" --node 1 --dir "$work/node" "$work/saved.kvb" --security none

say "the audit tells what was refused"
expect 3 kvctl user remove eve
expect 0 kvctl user add eve --role reader
expect 0 kvctl user remove eve
expect 3 kvctl user remove eve
same "audit" "user remove eve (refused: NOT_FOUND),user remove eve,user remove eve (refused: NOT_FOUND)" \
    "$(kvctl audit -o json | jq -r '[.audit[].what | select(contains("remove"))] | join(",")')"

say "a receipt shows nothing to a name with other prefixes, and still prevents a second write"
gate="$(sed -n 's/^http //p' "$KV_CLUSTER/gate/addresses")"
count() { curl -fsSu eve:sesame -H "Idempotency-Key: 1" --json '{"ops":[["incr","old/k",1]]}' "$gate/v1/txn"; }
receipt="$(python3 -c 'import hashlib
print((b"\0kvgate\0Ieve\0" + hashlib.blake2b(b"1", digest_size=16).hexdigest().encode()).hex())')"
expect 0 kvctl user add eve --role writer --prefix old/ --password <<<sesame
await 20 count
expect 0 kvctl get --encoding hex "$receipt"
expect 0 kvctl user remove eve
expect 0 kvctl user add eve --role writer --prefix new/
expect 0 kvctl keygen user eve
expect 7 as eve get --encoding hex "$receipt"
expect 7 as eve delete --encoding hex "$receipt"
expect 0 kvctl user add eve --role writer --prefix old/ --password <<<sesame
await 20 count
same "the counter" 1 "$(kvctl get old/k)"

say "a removed user's waiting call takes no job, and the next waiter gets it"
expect 0 kvctl user add dan --role writer --prefix '{jobs}'
expect 0 kvctl keygen user dan
# A call that has given up after a short wait shows that those before it have begun to wait.
as dan call '{jobs}' take --wait 60s >/dev/null 2>&1 &
removed=$!
expect 4 as dan call '{jobs}' take --wait 500ms
kvctl call '{jobs}' take --wait 60s >"$work/job" &
expect 0 kvctl user remove dan
expect 1 exits 0 wait $removed
expect 0 kvctl call '{jobs}' give first
await 20 grep -q first "$work/job"

say "nor after a restart, also if the user was added again or was only rotated"
for user in gone back rotated stays; do
    expect 0 kvctl user add $user --role writer --prefix '{jobs}'
    expect 0 kvctl keygen user $user
    as $user call '{jobs}' take --wait 60s --timeout 60s >"$work/$user" 2>&1 &
    expect 4 as $user call '{jobs}' take --wait 500ms
    [ $user != back ] || expect 0 kvctl checkpoint # The later calls come from the log.
done
for user in gone back; do expect 0 kvctl user remove $user; done
expect 0 kvctl user add back --role writer --prefix '{jobs}'
expect 0 kvctl user rotate rotated
kvctl cluster kill 1 2 3 -q
# A change has ended only when it is stored: the job below may arrive before the oracle is heard.
for id in 2 3; do expect 0 cmp "$KV_CLUSTER"/node-{1,$id}/data/USERS; done
expect 0 kvctl cluster restart 1 2 3
expect 0 kvctl call '{jobs}' give second --timeout 60s
await 20 grep -q second "$work/stays"

say "a node that cannot store a change enforces it, says so, and stores it later"
mkdir "$KV_CLUSTER/node-2/data/USERS.new"
expect 0 kvctl user remove stays
await 20 grep -q "cannot write .*/USERS" "$KV_CLUSTER/node-2/log"
expect 7 as stays get '{jobs}' --endpoints "$(kvctl status -o json | jq -r '.nodes[1].endpoint')"
rmdir "$KV_CLUSTER/node-2/data/USERS.new"
await 20 cmp "$KV_CLUSTER"/node-{1,2}/data/USERS
same "warnings" 1 "$(grep -c "cannot write" "$KV_CLUSTER/node-2/log")"

say "a removed node's certificate is refused at once, and a node that missed its removal is told"
expect 0 kvctl cluster add-node
await 30 kvctl get admin --identity "$keys/node-4.pem"
kvctl watch --identity "$keys/node-4.pem" --timeout 5m 2>"$work/watch" >/dev/null &
await 20 test -s "$work/watch"
kvctl cluster kill 4 -q
expect 0 kvctl node remove 4 --timeout 60s
await 30 grep -q "not part of the cluster" "$work/watch"
expect 7 kvctl put admin 2 --identity "$keys/node-4.pem" --endpoints "$(kvctl status -o json | jq -r '.nodes[0].endpoint')"
expect 0 kvctl cluster restart 1 2 3
kvd --config "$KV_CLUSTER/cluster.yaml" --node 4 --dir "$KV_CLUSTER/node-4/data" 2>"$work/removed" &
await 20 grep -q http:// "$work/removed"
is_unready() { curl -s "$(grep -o 'http://[0-9.:]*' "$work/removed")/readyz" | grep "has been removed"; }
await 30 is_unready
expect 7 kvctl get admin --identity "$keys/node-4.pem"

say "it stays refused after a restore, although its id is free again"
expect 0 kvctl backup "$work/later.kvb" --timeout 60s
expect 0 kvctl cluster stop
echo "security: keys" >>"$work/open.yaml"
node=(--config "$work/open.yaml" --node 1 --dir "$work/later" --identity "$keys/node-1.pem")
later() { KV_CLUSTER="$work/open.yaml" kvctl --identity "$keys/$1.pem" "${@:2}"; }
expect 0 kvd restore "${node[@]}" --procedures "$KV_CLUSTER/procedures" "$work/later.kvb"
same "warnings" "" "$(grep warning <<<"$err")"
has "note" "a node 4 was once removed" "$err"
kvd "${node[@]}" 2>"$work/later.log" &
await 30 later user-admin get old/k
expect 0 later user-admin backup "$work/second.kvb" --timeout 60s
port="$(later user-admin status -o json | jq -r '.nodes[0].endpoint | split(":")[-1]')"
for id in 2 3 4; do expect 0 later user-admin node add "127.0.0.$id:$port"; done
await 20 later node-3 get old/k
expect 7 later node-4 get old/k
has "reason" "removed before a restore" "$err"
same "traces among the users" "" "$(later user-admin user list | grep node)"
rm "$keys/node-4.pem"
expect 0 kvctl keygen node 4
expect 0 later node-4 get old/k

say "a cluster file that names the removed node gets a warning, also in a later restore"
sed 's/id: 1/id: 4/; s/\[1\]/[4]/' "$work/open.yaml" >"$work/four.yaml"
for backup in later second; do
    expect 0 kvd restore --config "$work/four.yaml" --node 4 --identity "$keys/node-4.pem" --dir "$work/four-$backup" "$work/$backup.kvb"
    has "warning" "node 4 was removed, because the cluster file names it" "$err"
    same "revocations" "" "$(grep "once removed" <<<"$err")"
done
done_
