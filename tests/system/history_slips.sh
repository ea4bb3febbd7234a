#!/usr/bin/env bash
# A slip does not silently cost the way back, and a command on a prefix leaves nothing out unasked.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

as_ann() { KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" "$@"; }
redis() { REDISCLI_AUTH="$(cat "$KV_CLUSTER/gate/password")" redis-cli -p "$redis_port" --user gate "$@"; }

rest_needs_tls
TZ=Europe/Berln start --secure --nodes 1 --partitions 2
redis_port="$(sed -n 's/^redis .*://p' "$work/out")"
http="$(sed -n 's/^http //p' "$work/out")"

say "a pattern, a lower limit and an unknown zone are refused"
for command in "keep-history --for 7d" freeze "delete --prefix" "export --prefix" "watch keep-previous"; do
    # shellcheck disable=SC2086 # words are wanted
    expect 2 kvctl $command 'cfg/*'
    has "$command" "not a pattern" "$err"
done
expect 0 kvctl put 'acl/*/ann' 1
for command in ls du "scan --prefix" "where --prefix" "export --prefix"; do
    # shellcheck disable=SC2086 # words are wanted
    expect 0 kvctl $command 'acl/*/'
    has "$command" 'acl/*/ann' "$out"
done
expect 2 kvctl delete --prefix 'acl/*/'
expect 0 kvctl delete 'acl/*/ann'
expect 0 kvctl keep-history 'cfg/*' --literal --for 7d
expect 2 kvctl keep-history 'cfg/*' --literal --for 7m
has "the earlier limit" "are 7d" "$err"
expect 0 kvctl keep-history 'cfg/*' --literal --for 7m --yes
expect 2 kvctl keep-history 'cfg/*' --literal --off
has "what --off costs" "discards" "$err"
has "the history stays" "kept for 7m" "$(kvctl keep-history)"
expect 0 kvctl keep-history 'cfg/*' --literal --off --yes
expect 2 kvctl freeze ''
has "an empty prefix" "--yes" "$err"
same "frozen prefixes" "" "$(kvctl freeze -q)"
expect 0 kvctl keep-history '' --for 7d
oldest="${out##* }"
TZ=Europe/Berln expect 2 kvctl history app/a --since "${oldest%Z}"
has "the zone" "TZ names no zone" "$err"
expect 0 curl -si --noproxy '*' -u "gate:$(cat "$KV_CLUSTER/gate/password")" "$http/v1/history?key=a&since=${oldest%Z}"
has "the gateway's zone" "TZ names no zone" "$out"
has "its status" "400 Bad Request" "$out"

say "a tenant sees its pages, its history and the transactions that it cuts"
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix app/
mapfile -t fields < <(seq 6000)
expect 0 redis hset app/hash "${fields[@]}"
same "its bytes" "$(kvctl du -q app/)" "$(as_ann kvctl du -q app/)"
has "its history" "kept for 7d" "$(as_ann kvctl keep-history)"
expect 0 kvctl mput app/a 1 app/b 1
expect 4 as_ann kvctl undo app/a --yes

say "other Redis databases must be included or left on purpose"
expect 0 redis -n 3 set app/x 1
expect 0 redis -n 4 set app/y 1
expect 0 redis -n 15 set app/x 1
expect 0 redis -n 15 del app/x
expect 0 kvctl put app/x 1
expect 2 kvctl undo --prefix app/x --since "$oldest" --yes
has "undo" "databases 3, 15," "$err"
expect 2 as_ann kvctl delete --prefix app/x
has "delete" "database 3," "$err"
same "nothing is deleted" 1 "$(kvctl get app/x)"
expect 0 as_ann kvctl delete --prefix app/x --skip-databases
expect 0 kvctl undo --prefix app/x --since "$oldest" --yes --skip-databases
same "the key" 1 "$(redis -n 3 get app/x)"
for how in --quiet --atomic; do
    for database in 0 3 15; do expect 0 redis -n "$database" set app/x 1; done
    expect 0 as_ann kvctl delete --prefix app/x --with-databases "$how" -o json
    has "the count with $how" '"deleted":3' "$out"
    same "what is left" "0 1" "$(redis -n 15 exists app/x) $(redis -n 4 exists app/y)"
done

say "--keep neither counts nor deletes a compressed backup"
expect 0 kvctl backup "$work/series/" --keep 2 --timeout 60s
expect 0 kvctl backup "$work/series/" --keep 2 --timeout 60s
files=("$work"/series/*.kvb)
gzip "${files[1]}"
expect 0 kvctl backup "$work/series/" --keep 2 --timeout 60s
expect 0 ls "${files[0]}" "${files[1]}.gz"

say "a salvage that loses nothing keeps the history"
expect 0 kvctl put app/a 2
changes="$(kvctl history app/a)"
expect 0 kvctl cluster stop
printf damage | dd of="$KV_CLUSTER/node-1/data/DIRECTORY" bs=1 seek=20 conv=notrunc status=none
mkdir "$work/saved"
expect 0 kvctl salvage "$work/saved/mon.kvb" "$KV_CLUSTER/node-1/data" </dev/null
gzip -c "$work/saved/mon.kvb" >"$work/saved/tue.kvb.gz"
expect 0 kvctl cluster destroy --yes
expect 1 kvctl restore "$work/saved" --dir "$KV_CLUSTER" --nodes 1 --secure --timeout 60s
has "the compressed backup" "tue.kvb.gz may be" "$err"
expect 0 kvctl restore "$work/saved/mon.kvb" --dir "$KV_CLUSTER" --nodes 1 --timeout 60s
has "the salvage of a secured cluster" "copy requires TLS" "$err"
same "the changes" "$changes" "$(kvctl history app/a)"
expect 0 kvctl undo app/a --yes
same "the earlier value" 1 "$(kvctl get app/a)"
done_
