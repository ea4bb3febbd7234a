#!/usr/bin/env bash
# A service of the kind $1 keeps its data and fails no command while it is deployed, renewed, loses a machine, and is stopped.
# Tests rules 17 to 19 of bft.md.
source "$(dirname "$0")/lib.sh"
kind=$1 count=3 spare=d rest="b c"
[ "$kind" = machine ] && count=4 spare=e rest="b c d"
describe "$kind" $((count + 1))

say "a place that cannot be reached, and a wrong address, are named; the next deploy finishes"
touch down-b
expect 5 service deploy
has "the place" "b: connection refused; nothing was changed there" "$err"
expect 1 test -e at
rm down-b
sed -i 's/10.0.0.3/10.0.0.33/' vault.yaml
expect 5 service deploy
has "the place" "c: kvd exited" "$err"
has "the address" "10.0.0.33" "$err"
expect 1 test -e vault.kvs
describe "$kind" $((count + 1))
deploy
expect 0 ask put kept "for ever"

say "status warns of a certificate that expires soon, and deploy reissues it"
expect 0 kvctl keygen node 1 --days 50 --cluster vault.service
has "warning" "the certificate of a expires within 50 days" "$(service status 2>&1)"
expect 0 kvctl keygen user admin --days 5 --cluster vault.service
expect_soon 9 "the certificate of the admin has at most 30 days left" service status
deploy
expect 0 cmp vault.service/keys/node-1.pem "$(home_of a)/data/key.pem"
await 120 service status

say "links are closed to a client without a certificate"
mkdir stranger && cp vault.kvs stranger/
expect 7 ask --cluster stranger/vault.kvs get kept

say "all members are renewed under load; the old ones end, and lose their keys"
watch_history
founders=$(echo at/vault/*/member-*)
# shellcheck disable=SC2012 # it only counts
is_tidy() { service deploy && [ "$(ls -d at/vault/*/member-* | wc -l)" = "$count" ]; }
await 300 service renew
await 120 is_tidy
# shellcheck disable=SC2086 # words are wanted
same "founders" "" "$(ls -d $founders 2>/dev/null)"
same "keys of old members" "" "$(find at/vault/*/old-* -name key.pem -o -name counter)"

say "nobody is renewed while a machine is lost; that one moves to the spare"
touch down-a
halt a kvd
history_grows
expect 9 service status
await 120 refuses "a is not serving; b will not be changed" renew b
is_replaced() { service replace a; serves_at "$rest $spare"; }
await 300 is_replaced
check_history

say "stopped and started, it serves a client with the first file; the place that is back is tidied"
expect 5 service stop
has "the places" "stopped at b, c, d" "$err"
has "the lost place" "perhaps not at a: " "$err"
rm down-a
expect 0 service stop
for place in "${places[@]}"; do await 120 sh -c "! ip netns pids $place | grep ."; done
deploy
[ "$kind" = crash ] || install -D -m 600 -t stranger/vault.service vault.service/client.key
expect 0 ask --cluster stranger/vault.kvs --identity vault.service/keys/user-admin.pem get kept
same "the value" "for ever" "$out"
await 120 is_tidy
expect 1 grep -r --include='*.log' ALARM at

say "another promise is refused; destroy leaves nothing"
describe "$kind" $((count + 1)) "security: none"
expect 4 service deploy
has "the reason" "which cannot be changed" "$err"
expect 2 service destroy
expect 0 service destroy --yes
same "what is left" "vault.yaml" "$(ls at; find vault.* ! -name vault.pem)"
done_
