#!/usr/bin/env bash
# After two disks of three are lost, the commands name the way out, and the survivor gives back every write.
# With the argument 'main', it only salvages one write.
# Tests rule 43 of bft.md.
source "$(dirname "$0")/lib.sh"
install -D -t code "$KV_BIN/procedures/"{examples,unruly}.so
describe process 3 "security: none" "procedures: code"
deploy
salvage() { kvctl salvage "$@" <<<"lose data of group 1"; }
# spoil TEXT FILE...
spoil() { LC_ALL=C sed -i "s/$1/${1^^}/g" "${@:2}"; }
holds() { grep -qa "$2" "$1"; }

if [ "${1:-}" = main ]; then
    expect 0 ask put only in-the-log
    await 60 service_is '[.members[].lag] == [0, 0, 0]'
    survivor=$(home_of c)/data
    expect 0 service stop
    expect 0 salvage saved.kvb "$survivor"
    has "the report" "$survivor: a log up to entry" "$out"
    expect 0 holds saved.kvb in-the-log
    done_
fi

expect 0 ask put early in-the-checkpoint
await 200 service renew c
expect 0 service backup old.kvb
expect 0 ask put middle in-the-log
expect 0 ask call '{api}' limit 'eve 100'
expect 0 ask put late the-last-write --ttl 1h
ask scan >rows
await 60 service_is '[.members[].lag] == [0, 0, 0]'
survivor=$(home_of c)/data
expect 1 salvage saved.kvb "$survivor"
has "the refusal" "a replica still runs" "$err"

say "the commands name the way out"
expect 0 service stop
cp -a "$(home_of b)/data" other
mkdir lost
mv at/vault/{a,b} lost
service status >/dev/null 2>status.err &
asker=$!
expect 5 service renew a
has "renew" "kvctl salvage" "$err"
wait $asker
has "status" "kvctl salvage" "$(cat status.err)"
expect 5 service deploy
has "deploy" "kvctl salvage" "$err"
expect 0 service stop

say "slips write nothing, and the survivor is only read"
before=$(find "$survivor" -type f -exec cksum {} +)
expect 4 kvctl salvage saved.kvb "$survivor" </dev/null
expect 2 salvage saved.kvb "$(home_of c)"
KV_CLUSTER="" expect 2 salvage saved.kvb "$survivor"
expect 1 salvage old.kvb "$survivor"
expect 1 kvd salvage saved.kvb "$survivor"
has "kvd" "belongs to a BFT replica" "$err"
expect 2 ls -d saved.kvb*
expect 0 salvage saved.kvb "$survivor"
has "the report" "a survivor can lag" "$out"
expect 1 grep "former replicas" <<<"$out"
same "the survivor" "$before" "$(find "$survivor" -type f -exec cksum {} +)"

say "a log alone needs the signed first list, and a survivor's own skips do not count"
cp -a other bare
rm -r bare/state
touch bare/skip-{1..2000}
expect 0 salvage bare.kvb bare
has "the report" "keys of former replicas" "$out"
expect 0 holds bare.kvb '{api}eve'
truncate -s -32 bare/list # half of its signature
truncate -s +32 bare/list
expect 1 salvage unsigned.kvb bare

say "damage is never believed, and directories fill each other's gaps"
cp -a "$survivor" damaged
spoil in-the-log damaged/wal/*.seg
rm damaged/META
expect 0 salvage part.kvb damaged
has "the report" "are left out" "$out"
expect 0 holds part.kvb in-the-checkpoint
expect 1 holds part.kvb 'IN-THE-LOG\|the-last-write'
spoil in-the-checkpoint other/state/data.mdb
spoil the-last-write other/wal/*.seg
expect 0 salvage both.kvb other damaged
has "the report" "other/state: not used" "$out"
for value in in-the-checkpoint in-the-log the-last-write; do expect 0 holds both.kvb $value; done

say "the file becomes a new service"
cp vault.kvs old.kvs
expect 0 service destroy --yes
deploy --from saved.kvb --cluster old.kvs
expect 0 cmp rows <(ask scan)
expect 1 salvage foreign.kvb damaged
has "another service's directory" "prove no state of this service" "$err"

say "a procedure that crashes costs only what follows it"
kvctl --timeout 300s call '{t}' crash >/dev/null 2>&1 &
caller=$!
has_stalled() { service deploy --timeout 10s 2>refusal; grep "crashed it twice" refusal; }
await 300 has_stalled
kill -KILL $caller
expect 0 service stop
expect 0 salvage stalled.kvb at/vault/*/member-1/data
has "the report" "a procedure crashes" "$out"
expect 0 holds stalled.kvb the-last-write
done_
