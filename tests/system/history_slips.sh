#!/usr/bin/env bash
# A slip does not silently cost the way back, and a command on a prefix says what it leaves out.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

as_ann() { KV_IDENTITY="$KV_CLUSTER/keys/user-ann.pem" "$@"; }
redis() { REDISCLI_AUTH="$(cat "$KV_CLUSTER/gate/password")" redis-cli -p "$redis_port" --user gate "$@"; }

rest_needs_tls
TZ=Europe/Berln start --secure --nodes 1 --partitions 2
redis_port="$(sed -n 's/^redis .*://p' "$work/out")"
http="$(sed -n 's/^http //p' "$work/out")"

say "a pattern, a lower limit and an unknown zone get a warning"
expect 0 kvctl keep-history 'cfg/*' --for 7d
has "the pattern" "not a pattern" "$err"
expect 0 kvctl keep-history 'cfg/*' --for 7m
has "the earlier limit" "were 7d" "$err"
expect 0 kvctl keep-history 'cfg/*' --off
expect 0 kvctl keep-history '' --for 7d
oldest="${out##* }"
TZ=Europe/Berln expect 0 kvctl history app/a --since "${oldest%Z}"
has "the zone" "TZ names no zone" "$err"
expect 0 curl -si --noproxy '*' -u "gate:$(cat "$KV_CLUSTER/gate/password")" "$http/v1/history?key=a&since=${oldest%Z}"
has "the gateway's zone" "Kv-Warning: TZ" "$out"

say "a tenant sees its pages, its history and the transactions that it cuts"
expect 0 kvctl keygen user ann
expect 0 kvctl user add ann --role writer --prefix app/
mapfile -t fields < <(seq 6000)
expect 0 redis hset app/hash "${fields[@]}"
same "its bytes" "$(kvctl du -q app/)" "$(as_ann kvctl du -q app/)"
has "its history" "kept for 7d" "$(as_ann kvctl keep-history)"
expect 0 kvctl mput app/a 1 app/b 1
expect 4 as_ann kvctl undo app/a --whole --yes

say "other Redis databases are named, and left alone"
expect 0 redis -n 3 set app/x 1
expect 0 redis -n 4 set app/y 1
expect 0 redis -n 15 set app/x 1
expect 0 redis -n 15 del app/x
expect_soon 0 "databases 3, 15;" kvctl undo --prefix app/x --since "$oldest" --yes
expect_soon 0 "database 3;" as_ann kvctl delete --prefix app/x
same "the key" 1 "$(redis -n 3 get app/x)"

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
expect 0 kvctl restore "$work/saved" --dir "$KV_CLUSTER" --nodes 1 --secure --timeout 60s
has "the compressed backup" "tue.kvb.gz may be" "$err"
same "the changes" "$changes" "$(kvctl history app/a)"
expect 0 kvctl undo app/a --yes
same "the earlier value" 1 "$(kvctl get app/a)"
done_
