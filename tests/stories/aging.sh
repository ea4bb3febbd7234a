#!/usr/bin/env bash
# A cluster that has been used in many ways, and then emptied, is like a new one. Resting clients
# notice nothing of that.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

# A removed user's name remains, for example.
LEFT_BYTES=1000

backup_bytes() { rm -f "$work/backup" && kvctl backup -q "$work/backup" >/dev/null && stat -c %s "$work/backup"; }
is_below() { local bytes; bytes="$(backup_bytes)" && echo "$bytes bytes" && [ "$bytes" -le "$1" ]; }
pass_clients() { expect 0 "$KV_BIN/story_passing_clients" "$(status_of '[.nodes[].endpoint | ltrimstr("tcp://")] | join(",")')" "$@"; }
has_sessions() { status_is "all(.groups[].members[]; .sessions $1)"; }
rest() { # NAME: a client that writes once, and again when its descriptor is closed
    mkfifo "$work/$1.in"
    "$KV_BIN/story_idle_client" "$(status_of '[.nodes[].endpoint | ltrimstr("tcp://")] | join(",")')" <"$work/$1.in" >"$work/$1.out" &
    resting=$!
    exec 7>"$work/$1.in"
    await 30 grep -q . "$work/$1.out"
}

make_clock
[ -n "$shim" ] || skip "there is no clock shim"
write_clock $((48 * 3600))
cp "$work/clock" "$work/wrong"
write_clock 0
export KVD_OPTIONS=--unsafe-no-sync
start --nodes 3 --partitions 2 --tags
expect 0 kvctl partition add
await 30 has_sessions '== 0'
new_bytes="$(backup_bytes)"
expect 0 kvctl cluster destroy
LD_PRELOAD="$shim" start --nodes 3 --partitions 2 --tags

say "closed clients are shed"
pass_clients 6000 1 close
rest one
await 30 has_sessions '<= 2'

say "a resting client writes at a paused leader"
pass_clients 20 100 close
await 30 has_sessions '<= 2'
leader="$(leader_of "$(kvctl where idle -o json | strict_jq -r '.. | .partition? // empty')")"
expect 0 kvctl cluster pause "$leader"
exec 7>&-
wait "$resting"
same "its last write" ok "$(tail -1 "$work/one.out" | tr '[:upper:]' '[:lower:]')"
expect 0 kvctl cluster resume "$leader"
await 60 kvctl status

say "many features are used, and everything is removed"
expect 0 kvctl partition add
expect 0 kvctl keep-history app/ --for 1d
expect 0 kvctl mput app/a 1 app/b 2 'app/{t}c' 3
expect 0 kvctl create app/placed 1 --on 3
expect 0 kvctl move app/a --to 2
expect 0 kvctl put app/brief 1 --ttl 1s
expect 0 kvctl put app/lasting 1 --ttl 24h
expect 0 kvctl txn <<<$'get app/a\nincr app/b 1'
expect 0 kvctl lock app/a app/b -- kvctl incr app/a
expect 0 kvctl session open -- kvctl put app/leased 1
expect 0 kvctl freeze app/
expect 0 kvctl freeze app/ --off
expect 0 kvctl user add job --role writer
expect 0 kvctl user remove job
pass_clients 200 1000 die
pass_clients 200 1000 close
expect 0 kvctl keep-history app/ --off --forget
for prefix in app/ passing: idle; do expect 0 kvctl delete --prefix "$prefix"; done

say "killed clients keep within the budget, outlast one wrong clock, and go after 25 hours"
await 60 is_below $((new_bytes + 5000000))
cp "$work/backup" "$work/old"
CLOCK_SHIM="$work/wrong" LD_PRELOAD="$shim" expect 0 kvctl cluster restart 1
lead 0 --to 1
pass_clients 1 1 close
sleep 3 # Real time must pass, for the oracle's next list.
expect 0 has_sessions '>= 200'
write_clock $((24 * 3600))
pass_clients 1 1 close
sleep 3
expect 0 has_sessions '>= 200'
expect 0 kvctl delete --prefix passing:
write_clock $((26 * 3600))
expect 0 kvctl put last 1
expect 0 kvctl delete last
await 90 has_sessions '== 0'
expect 0 is_below $((new_bytes + LEFT_BYTES))

say "a restored cluster forgets its clients too"
expect 0 kvctl cluster destroy
LD_PRELOAD="$shim" expect 0 kvctl restore "$work/old"
write_clock $((52 * 3600))
pass_clients 100 10 close
await 90 has_sessions '== 0'
done_
