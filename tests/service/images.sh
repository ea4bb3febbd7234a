#!/usr/bin/env bash
# A new member takes no old image, whoever offers it under a true certificate; and tend replaces a member that only keeps silent.
source "$(dirname "$0")/lib.sh"
describe process 4 "security: none"
deploy --kvd "$KV_BIN/kvd-liar"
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
