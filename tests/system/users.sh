#!/usr/bin/env bash
# A user does what its role and prefixes allow, at every node and at once, and is told why it may not do the rest.
. "$(dirname "$0")/lib.sh"
start --secure --nodes 4 # the fourth has no member of the oracle
keys="$KV_CLUSTER/keys"
last="$(kvctl status -o json | jq -r '.nodes[3].endpoint')"
as() { KV_IDENTITY="$keys/user-$1.pem" "${@:2}"; }

# refused WHY COMMAND...
refused() {
    expect 7 "${@:2}"
    has "reason" "$1" "$err"
}

say "a certificate alone is nobody"
expect 0 kvctl keygen user ann
expect 0 kvctl keygen user bob
refused "no user 'ann'; add it with 'kvctl user add ann'" as ann kvctl get a/1
expect 0 kvctl user add ann --role writer --prefix c/ --prefix a/ --password < <(printf '\xef\xbb\xbfopen sesame\r\n')
expect 0 kvctl user add bob --role reader
same "users" '["admin","gate",true,[],"gateway","ann",true,["c/","a/"],"bob"]' "$(kvctl user list -o json | jq -c '[.users[] | .name, (select(.password) | .password, .prefixes)]')"
expect 2 kvctl user add eve --role node
expect 2 kvctl user add eve --role reader --prefix ''
expect 2 kvctl keygen user ../eve
expect 3 kvctl user remove eve
expect 4 kvctl user remove admin

say "roles"
expect 0 kvctl mput a/1 1 a/2 2 a/3 3 b/1 hidden b/2 hidden b/3 hidden c/1 4 d hidden
expect 0 as bob kvctl mget a/1 a/2 a/3 b/1 b/2 b/3
refused "permission denied for reader 'bob'" as bob kvctl put a/1 2
for command in checkpoint compact "workers 2" "leader transfer 1" "backup $work/backup" "user list" "user add ann --role admin" audit; do
    # shellcheck disable=SC2086
    refused "requires the admin role" as ann kvctl $command
done

say "prefixes"
expect 0 kvctl --identity "$keys/user-ann.pem" put a/1 1
for command in "get b/1" "get --stale b/1" "ttl b/1" "where b/1" "move b/1 --to 1" "lock b/1 -- true" "mput a/1 9 a/2 9 a/3 9 c/1 9 b/1 9"; do
    # shellcheck disable=SC2086
    refused "outside the user's prefixes" as ann kvctl $command
done
same "scan" "a/1 1 a/2 2 a/3 3 c/1 4" "$(as ann kvctl scan | xargs)"
same "a page behind a gap" "c/1 4" "$(as ann kvctl scan --after a/3 --limit 1 -q | xargs)"
for to in 1 2; do expect 0 kvctl move a/1 b/1 --to $to; done
same "history" "a/1" "$(as ann kvctl partition history | grep -o '[ab]/1' | sort -u)"
same "locks" "a/1" "$(kvctl lock a/1 b/1 -- kvctl locks --identity "$keys/user-ann.pem" | grep -o '[ab]/1')"
expect 0 as ann status_is '[.groups[].members[].keys] | add == 0'

say "locks and sessions are their user's, and a node's voice is that node's"
expect 0 as ann kvctl lock a/1 -- kvctl put a/1 1
# shellcheck disable=SC2016
refused "belongs to another user" kvctl lock a/1 -- sh -c 'kvctl unlock "$KV_LOCK_TOKEN" --identity "$0"' "$keys/user-ann.pem"
same "a session of the admin's is unknown" "outcome 4" "$(as ann guest session "$last" $(($(date +%s%6N) / 1024 * 1024 + 1)))"
has "user" "claims to be a different node" "$(as admin guest node "$last" 2)"
has "node" "claims to be a different node" "$(KV_IDENTITY="$keys/node-1.pem" guest node "$last" 2)"
refused "not part of the cluster" kvctl get d --identity "$(kvctl keygen node 9)"

say "a password makes a client the user's"
expect 1 guest login "$last" ann "open says me"
expect 1 guest login "$last" bob ""
coproc guest login "$last" ann "open sesame"
logged_in_put() { echo "$1" >&"${COPROC[1]}" && read -r -t 30 out <&"${COPROC[0]}"; }
logged_in_put a/1
same "its own" OK "$out"
logged_in_put b/1
has "another's" "outside the user's prefixes" "$out"

say "a change of the password changes nothing else, and adds no user"
users="$(kvctl user list)"
expect 0 kvctl user password ann <<<"open sesame"
logged_in_put a/1
same "a login after the same password" OK "$out"
refused "requires the admin role" as ann kvctl user password ann <<<"new sesame"
expect 2 kvctl user password ann </dev/null
expect 3 kvctl user password eve <<<"new sesame"
expect 0 kvctl user password ann <<<"new sesame"
same "the users" "$users" "$(kvctl user list)"
login_has_ended() { logged_in_put a/1 && [[ "$out" = *"the login is no longer valid"* ]]; }
await 20 login_has_ended
expect 0 as ann kvctl get a/1
expect 1 guest login "$last" ann "open sesame" </dev/null
ended="$COPROC_PID"
kill "$ended"
wait "$ended"
coproc guest login "$last" ann "new sesame"
logged_in_put a/1
same "a login with the new password" OK "$out"

say "a watch shows the user's keys, and ends with the user; so does a login"
as ann kvctl watch --timeout 60s >"$work/watched" 2>"$work/watcher" &
watcher=$!
await 20 test -s "$work/watcher"
expect 0 kvctl mput b/1 hidden b/2 hidden b/3 hidden c/1 seen
await 20 grep -q seen "$work/watched"
kvctl lock a/2 -q >"$work/token" &
holder=$!
await 20 exits 4 kvctl put a/2 2 --no-wait
as ann kvctl lock a/2 --timeout 60s -- true 2>"$work/waiter" &
waiter=$!
waits() { [ "$(kvctl locks | grep -c a/2)" = 2 ]; }
await 20 waits
expect 0 kvctl user remove ann
wait $waiter
has "who waits" "no user 'ann'" "$(cat "$work/waiter")"
kill $holder
expect 7 wait $watcher
expect 1 grep hidden "$work/watched"
logged_in_put a/1
has "login" "the login is no longer valid" "$out"
ended="$COPROC_PID"
kill "$ended"
wait "$ended"
expect 3 kvctl user password ann <<<"new sesame"

say "old certificates stay dead: behind a return, a rotation, a restart, and on an emptied node"
expect 0 kvctl user add ann --role reader
cp -p "$keys/user-admin.pem" "$keys/user-old.pem"
coproc env -C "$keys" KV_IDENTITY=user-admin.pem guest daemon "$last"
logged_in_put a/1
same "a daemon's client leaves the descriptors 0 to 2 alone" OK "$out"
expect 0 kvctl user rotate admin
expect 0 kvctl keygen user admin
has_new_certificate() { logged_in_put a/1 && [ "$out" = OK ]; }
await 20 exits 7 as old kvctl put a/1 v --endpoints "$last"
await 20 has_new_certificate
kill "$COPROC_PID"
expect 0 kvctl checkpoint
expect 0 kvctl compact 1
kvctl cluster kill 1 2 3 4 -q
rm -r "$KV_CLUSTER/node-4/data" "$KV_CLUSTER"/node-*/data/USERS 2>/dev/null
start --secure
refused "was revoked; issue a new one with 'kvctl keygen user ann'" as ann kvctl get d
refused "was revoked" as old kvctl get d --endpoints "$last"
expect 0 as bob kvctl get d

say "a node that cannot save a change is named, because a restart would undo it"
copy="$KV_CLUSTER/node-4/data/USERS"
await 60 test -f "$copy"
rm "$copy" && mkdir "$copy"
for words in "add zoe --role reader" "password zoe" "rotate zoe" "remove zoe"; do
    read -ra words <<<"$words"
    expect 0 kvctl user "${words[@]}" --timeout 60s <<<"unsaved"
    has "the warning" "node 4 has not confirmed" "$err"
done
rmdir "$copy"
await 60 bash -c '! kvctl user add zoe --role reader --timeout 60s 2>&1 | grep "not confirmed"'

say "what was done and refused is told, and no secret"
expect 0 kvctl audit
has "audit" "admin  user add ann: writer, 2 prefixes, a password" "$out"
has "audit" "admin  user password ann" "$out"
has "audit" "admin  checkpoint" "$out"
has "audit" "admin  compact" "$out"
expect 0 status_is '[.nodes[].refused] | add > 0'
same "once at a node" 1 "$(grep -ch "user ann from 127.0.0.1: .*outside the user's prefixes" "$KV_CLUSTER"/node-*/log | sort -n | tail -n 1)"
expect 1 grep -E 'hidden|b/1|argon2' "$KV_CLUSTER"/node-*/log
expect 1 grep -r sesame "$KV_CLUSTER"
done_
