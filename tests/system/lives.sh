#!/usr/bin/env bash
# Keys that do not last, of real processes: by a ttl, and by a session whose owner is killed at any step. Nothing goes early: not by killed leaders,
# restarted nodes, moved keys, a wall clock that jumps; and nothing stays.
. "$(dirname "$0")/lib.sh"

ttl_ms=1000
# A key may last so much longer than it should: two TICKs at most are not counted (locks.md, K4), some more time passes in between, and
# this is a busy machine. Somebody waits for a session for its ttl and a second at most.
late_ms=1000

# gone KEY
gone() { exits 3 kvctl get "$1"; }
await_gone() { # KEY...: all of them
    local key
    for key in "$@"; do await 30 gone "$key"; done
}

# has_left KEY MS: so much of its ttl is left, or less.
has_left() { kvctl ttl "$1" -o json | strict_jq -en "input | .ttl_ms <= $2" || gone "$1"; }

# within BEGIN MS COMMAND...: for expect. It succeeds, unless a stall has used up the ttl that it needs.
within() { "${@:3}" || [ $(($(now_ms) - $1)) -ge "$2" ]; }

# lasted WHAT BEGIN LEAST MOST: a time in ms since BEGIN.
lasted() {
    local took=$(($(now_ms) - $2))
    [ "$took" -ge "$3" ] || complain "$1: $took ms, not at least $3"
    kept_time "$1" "$took" "$4"
}

make_clock
LD_PRELOAD="$shim" start --nodes 3 --partitions 3

say "a ttl"
expect 0 kvctl put t2 v --ttl 1h
key_expires() {
    begin="$(now_ms)"
    expect 0 kvctl put t1 v --ttl "${ttl_ms}ms"
    expect 0 within "$begin" "$ttl_ms" kvctl get t1
    await_gone t1
    lasted "a key with a ttl of $ttl_ms ms" "$begin" "$ttl_ms" $((ttl_ms + late_ms))
}
on_time key_expires
expect 0 kvctl put-if-absent t1 again --ttl 1h
expect 0 kvctl get t2
expect 0 kvctl put t3 v --ttl 1s
expect 0 kvctl put t3 "for ever"
same "no ttl" none "$(kvctl ttl t3)"
same "what is left of an hour" true "$(kvctl ttl t2 -o json | jq '.ttl_ms > 3500000 and .ttl_ms < 3600000')"
expect 3 kvctl ttl nothing -o json
expect 0 kvctl incr t4 5 --ttl 1s
expect 0 kvctl incr t12 5 --ttl 1h
expect 0 kvctl incr t12
same "an increment keeps the ttl" true "$(kvctl ttl t12 -o json | jq '.ttl_ms > 3500000')"
expect 0 kvctl mput t5 a t6 b t7 c t8 d --ttl 1s
expect 0 kvctl create t9 v --on 3 --ttl 1s
expect 0 kvctl txn --ttl 1s <<<"put t10 v"
await_gone t4 t5 t6 t7 t8 t9 t10
expect 0 kvctl get t3
expect 0 kvctl create t9 again --on 2
has "in a pipe" '"status":"ok"' "$(echo '{"op":"put","key":"t11","value":"v","ttl_ms":500}' | kvctl pipe)"
await_gone t11
expect 2 kvctl put t1 v --ttl 1s --session 1.1
expect 2 kvctl put t1 v --ttl 1
expect 2 kvctl put t1 v --ttl 50d
expect 2 kvctl get t1 --ttl 1s

say "a watch tells of the end"
kvctl watch seen --count 2 --timeout 20s >"$work/seen" 2>"$work/begins" &
watching=$!
await 30 grep -q begins "$work/begins"
expect 0 kvctl put seen v --ttl 300ms
wait "$watching"
has "the first change" put "$(head -n 1 "$work/seen")"
has "the second" deleted "$(tail -n 1 "$work/seen")"

say "keys with a ttl that move"
moved_key_expires() {
    begin="$(now_ms)"
    expect 0 kvctl put m v --ttl 1500ms
    for partition in 1 2 3; do expect 0 within "$begin" 1500 kvctl move m --to "$partition"; done
    expect 0 within "$begin" 1500 kvctl get m
    await_gone m
    lasted "a key that moved three times" "$begin" 1500 $((1500 + late_ms + 3 * 500))
}
on_time moved_key_expires
expect 0 kvctl create m again --on 1

say "a session, and a command under it"
expect 0 kvctl session open --ttl 10m -- sh -c \
    'kvctl put s1 v --session $KV_SESSION && kvctl mput s2 v s3 v s4 v --session $KV_SESSION && kvctl move s2 --to 1 && kvctl session list'
has "the list" session "$out"
await_gone s1 s2 s3 s4
expect 0 kvctl create s2 again --on 2
expect 7 kvctl session open -- sh -c 'exit 7'
expect 2 kvctl session open command
session="$(kvctl session open --ttl 10m)"
expect 0 kvctl put s5 v --session "$session"
expect 0 kvctl session end "$session"
await_gone s5
expect 4 kvctl put s5 v --session "$session"
has "an ended session" SESSION_ENDED "$err"
expect 4 kvctl session end "$session"
expect 4 kvctl session end 5.0
expect 2 kvctl session end x

say "its owner is killed"
# Three at once, with a ttl that outlasts a stall. The last has renewed its session when it is killed.
owners_are_killed() {
    rm -f "$work"/bound?
    owners=() pauses=(0 0.4 1.3) owner_ms=4000
    for i in 0 1 2; do
        kvctl session open --ttl "${owner_ms}ms" -- sh -c \
            "kvctl mput k1$i v k2$i v k3$i v --session \$KV_SESSION && touch $work/bound$i; exec tail -s 0.1 --pid=\$PPID -f /dev/null" &
        owners+=($!)
    done
    for i in 0 1 2; do await 30 test -f "$work/bound$i"; done
    for i in 0 1 2; do
        sleep "${pauses[i]}"
        expect 0 kvctl mget "k1$i" "k2$i" "k3$i"
        kill -9 "${owners[i]}"
    done
    begin="$(now_ms)"
    for i in 0 1 2; do await_gone "k1$i" "k2$i" "k3$i"; done
    lasted "the keys of three killed owners" "$begin" 0 $((owner_ms + 1000))
}
on_time owners_are_killed

say "killed at the beginning and at the end of its session"
for pause in 0 0.005 0.01 0.02 0.05; do
    kvctl session open --ttl "${ttl_ms}ms" -- true &
    owner=$!
    sleep "$pause"
    kill -9 "$owner" 2>/dev/null
done
no_sessions() { kvctl session list -o json | jq -e 'all(.[]; .kind == "client")' >/dev/null; }
await 30 no_sessions

say "killed leaders do not end sessions, nor does time stand still for what is to go"
kvctl session open --no-strict --ttl 6s -- sh -c "kvctl put l1 v --session \$KV_SESSION && kvctl put l2 v --session \$KV_SESSION; touch $work/lasts; while [ -e $work/lasts ]; do sleep 0.05; done" &
owner=$!
await 30 test -f "$work/lasts"
expect 0 kvctl put l3 v --ttl 6s
expect 0 kvctl put l4 v --ttl 1h
begin="$(now_ms)"
for round in 1 2 3; do
    node="$(leader_of 0)"
    expect 0 kvctl cluster kill "$node"
    expect 0 kvctl get l1 --timeout 10s
    expect 0 kvctl get l2 --timeout 10s
    expect 0 kvctl cluster restart "$node" --timeout 20s
done
await_gone l3
expect 0 kvctl mget l1 l2 l4
rm "$work/lasts"
wait "$owner"
await_gone l1 l2
expect 0 kvctl get l4

say "all nodes are killed: what is left of a ttl is left"
expect 0 kvctl put r1 v --ttl 4s
expect 0 kvctl put r2 v --ttl 1h
begin="$(now_ms)"
session="$(kvctl session open --ttl 3s)"
expect 0 within "$begin" 3000 kvctl put r3 v --session "$session"
await 30 has_left r1 2000
for node in 1 2 3; do expect 0 kvctl cluster kill "$node"; done
for node in 1 2 3; do kvctl cluster restart "$node" --timeout 20s >/dev/null 2>&1 & restarts="${restarts:-} $!"; done
for pid in $restarts; do wait "$pid"; done
await_gone r1 r3
expect 0 kvctl get r2 --timeout 10s

say "a backup has no sessions, and what was left of each ttl"
new="$work/new"
session="$(kvctl session open --ttl 10m)"
expect 0 kvctl put b1 v --session "$session"
expect 0 kvctl put b2 v --ttl 3s
expect 0 kvctl put b3 v
expect 0 kvctl backup "$work/backup"
expect 0 kvctl restore "$work/backup" --dir "$new" --timeout 60s
old="$KV_CLUSTER"
export KV_CLUSTER="$new"
await_gone b1 b2
expect 0 kvctl get b3
expect 0 kvctl cluster destroy
export KV_CLUSTER="$old"
expect 0 kvctl get b1
expect 0 kvctl session end "$session"

say "a client that was shut out"
mkfifo "$work/pipe"
kvctl pipe <"$work/pipe" >"$work/answers" &
piped=$!
exec 7>"$work/pipe"
echo '{"op":"put","key":"c1","value":"before"}' >&7
await 30 grep -q ok "$work/answers"
client="$(kvctl session list -o json | jq -r '[.[] | select(.kind == "client") | .id] | .[-2]')"
expect 0 kvctl session end "$client"
expect 0 kvctl get c1
has "its value" before "$out"
exec 7>&-
wait "$piped"

if [ -n "$shim" ]; then
    say "the wall clock jumps, by an hour and by ten years, forth and back"
    clock_jumps() {
        write_clock "${before:-0}"
        begin="$(now_ms)"
        expect 0 kvctl put "w$jump" v --ttl 2s
        write_clock "$jump"
        await 30 has_left "w$jump" 1000
        await_gone "w$jump"
        lasted "a jump of $jump s" "$begin" 2000 $((2000 + late_ms))
    }
    for jump in 3600 0 315360000 0; do
        on_time clock_jumps
        before="$jump"
    done
fi

done_
