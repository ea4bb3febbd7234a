#!/usr/bin/env bash
# A new member takes no old image, whoever offers it under a true certificate; and tend replaces a member that only keeps silent.
# Tests rule 12 of bft.md.
source "$(dirname "$0")/lib.sh"
describe process 4 "security: none"
deploy --kvd "$KV_BIN/kvd-liar"

say "a renewal warns when its new replica needs a second snapshot"
all_lie() { for home in at/vault/*/member-1; do touch "$home/lie-$1"; done; }
puts() { expect 0 kvbench run -w put -n 2 --no-load --clients 1 --timeout 60s --operations "$@"; }
puts 1100 # the snapshot is then too old to serve
all_lie entries
service renew c --timeout 300s 2>renew.err &
renewer=$!
await 120 grep "installed the snapshot" at/vault/c/member-2/kvd.log
expect 1 grep "another snapshot" renew.err
all_lie pieces
puts 400 --value-bytes 100000 # enough for a checkpoint
await 120 grep "the new replica at c gets no entries" renew.err
rm at/vault/*/member-1/lie-pieces
wait $renewer || complain "the renewal has failed: $(cat renew.err)"
rm at/vault/*/member-1/lie-entries
expect 0 grep "fetching another snapshot" at/vault/c/member-2/kvd.log

say "a false snapshot is refused"
liar=$(home_of b) # whom a new member asks first
touch "$liar/lie-images"
watch_history
# Who is asked is a matter of time, so members are renewed until the liar has been.
is_refused() { service renew a; grep -q "ALARM: the snapshot from b differs from the certified state" at/vault/a/*/kvd.log; }
await 200 is_refused
await 60 serves_at "a b c"

touch "$liar/lie-silence"
describe process 4 "security: none" "away: 3s"
tend
await 200 service_is '[.members[] | .state == "serves" and (.place != "b" or .id > 1)] | all'

say "tend renews by age"
describe process 4 "security: none" "renew: 1s"
await 200 service_is '[.members[].id] | min > 1'
end_tend
check_history
done_
