#!/usr/bin/env bash
# A procedure that crashes the replicas stops the service until the operator skips its calls. A missing file stops one replica until it is
# copied. A slow procedure changes no leader. And tend gets past a replica that it cannot replace.
# Tests rules 31 to 34 of bft.md.
source "$(dirname "$0")/lib.sh"
monitored=1
install -D -t code "$KV_BIN/procedures/"{unruly,examples}.so
describe process 3 "procedures: code"
deploy
expect 0 ask put kept 1

say "a slow call"
expect 0 ask call '{t}' slow 2500
same "leader changes" 0 "$(figure 2 leader_changes_total)"

say "a waiting call survives a restart of all replicas"
ask call '{jobs}' take --wait 50s >taken &
taker=$!
await 60 figure_is 2 calls_total -ge 2
expect 0 service backup parked.kvb # which makes a checkpoint
for place in a b c; do halt $place kvd; done
deploy
expect 0 ask call '{jobs}' give parcel
wait $taker
same "what was taken" parcel "$(cat taken)"

say "a missing file"
halt c kvd
rm "$(home_of c)"/data/*.so
expect 0 ask call '{api}' limit 'eve 100'
is_equipped() { service deploy && ls "$(home_of c)"/data/*.so; }
await 120 is_equipped

say "a crash"
expect 4 service skip
kvctl --timeout 300s call '{t}' crash >crashed 2>&1 &
caller=$!
has_stopped() { service deploy --timeout 10s; for i in 1 2 3; do figure_is "$i" stalled = 1 || return 1; done; }
await 300 has_stopped
expect 9 service status
has "the remedy" "kvctl service skip" "$err"
expect 22 probe 1 readyz
halt c kvd
expect 4 service skip
has "the reason" "only 2 of 3 replicas" "$err"
await 120 has_stopped
rm code/unruly.so
expect 0 service skip
wait $caller
same "the call's exit code" 1 $?
expect 0 ask get kept
expect 3 ask call '{t}' crash
expect 0 ask call '{api}' limit 'eve 100'
await 200 service renew
expect 1 grep -r --include='*.log' "ALARM: the [sr]" at

say "tend tries each replica that is down"
expect 0 service destroy --yes
describe process 5 "away: 1s"
sed -i 's/faults: 1/faults: 2/' vault.yaml
deploy
touch down-a
halt a kvd
halt b kvd
rm -r "$(home_of b)"/{kvd.sh,data}
tend
await 300 serves_at "b c d e"
end_tend
done_
