# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Keys of every kind, a session and a lock, in a checkpoint, a log and a backup.
rows() { ctl scan --encoding hex; }
places() { ctl where moved1 moved2 made1 made2; }

fill() {
    for i in $(seq 200); do echo "{\"op\":\"put\",\"key\":\"$1$i\",\"value\":\"v$i\"}"; done | ctl pipe &&
        put_stdin "$1large" < <(yes "$1 large" | head -c 300000) &&
        ctl put "$1empty" "" && ctl incr "$1number" 7 &&
        ctl put --encoding escape "$1\\x00\\xff" '\x00' && ctl put "$1ttl" 1 --ttl 60m && ctl delete "${1}5" &&
        ctl put "moved$2" m && ctl move "moved$2" --to $((3 - $(ctl where -q "moved$2"))) &&
        ctl create "made$2" c --on $((3 - $(ctl where -q "made$2")))
}

write() {
    start --nodes 3 --partitions 2
    expect 0 fill a 1
    expect 0 ctl checkpoint
    expect 0 fill b 2
    expect 0 ctl backup backup
    record backed-up rows
    record places places
    record session ctl session open --ttl 10m
    expect 0 ctl put bound 1 --session "$(recorded session)"
    record rows rows
    record token ctl lock locked --ttl 10m
    expect 0 ctl put brief 1 --ttl 3s
    crash
    store cluster backup
}

check() {
    reopen
    expect 4 ctl put locked 1 --no-wait
    expect 0 ctl unlock "$(recorded token)"
    await 20 exits 3 ctl get brief
    matches rows rows
    same "the number of rows" 413 "$(wc -l <<<"$out")"
    matches places places
    expect 0 ctl session end "$(recorded session)"
    await 20 exits 3 ctl get bound

    say "what today's nodes have made of it"
    expect 0 ctl checkpoint
    expect 0 kvctl cluster stop
    reopen
    matches backed-up rows

    say "the backup"
    restore backup
    matches backed-up rows
    matches places places
}
