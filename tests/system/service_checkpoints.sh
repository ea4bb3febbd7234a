#!/usr/bin/env bash
# service_checkpoints.sh PART: a service on the multicast library (tally.c) goes on from its
# checkpoints. Each part is a function below.
# Tests SV1 to SV4 of api_checkpoints.h.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"

declare -A pids
trap '{ kill -9 $(jobs -p); wait; } 2>/dev/null; finish' EXIT

# nodes COUNT: makes a cluster file with free ports.
nodes() {
    start --nodes "$1" --partitions 2
    kvctl cluster stop -q
    KV_ENDPOINTS="$(grep -o '127.0.0.1:[0-9]*' "$KV_CLUSTER/cluster.yaml" | head -n "$1" | paste -s -d ,)"
    export KV_ENDPOINTS
}
tally_on() { timeout 60 tally "$KV_CLUSTER/cluster.yaml" "$1" "$work/$1" "${@:2}"; }
serve() {
    tally "$KV_CLUSTER/cluster.yaml" "$1" "$work/$1" "${@:2}" 2>"$KV_CLUSTER/node-$1/log" &
    pids[$1]=$!
}
crash() { kill -9 "${pids[$1]}"; wait "${pids[$1]}"; } 2>/dev/null
logged() { grep -q "$2" "$KV_CLUSTER/node-$1/log"; }
send() { multicast_log append "$KV_ENDPOINTS" "$@"; }
# send_many COUNT GROUPS [TEXT]
send_many() { yes "$2 ${3:-text}" | head -n "$1" | send >"$work/sent"; same "answers" "$1" "$(grep -c ^ok "$work/sent")"; }
# shown GROUP FIELDS: of the count, the hash, and the messages that the leader has executed itself.
shown() { multicast_log read "$KV_ENDPOINTS" "$1" | cut -d ' ' -f "$2"; }
counts() { [ "$(shown 1 1)" -ge "$1" ]; }
checkpoint() { await 60 kvctl checkpoint "$@"; }
agree() {
    await 60 status_is '[.groups[1, 2].members | length == 3 and (map([.digest, .keys, .sessions]) | unique | length == 1)] | all'
}
overdue() { status_is "[.findings[] | select(.kind == \"checkpoint_overdue\") | tostring | select(test(\"$1\"))] | length == $2"; }
damage() { printf XXXX | dd of="$1" bs=1 seek=20 conv=notrunc status=none; }

# A restarted replica keeps its whole log until a tick after it has heard from the others, so an
# empty one that comes at once may get that log instead.
refills_from_snapshots() {
    crash 3
    rm -r "$work/3"
    serve 3
    agree
    logged 3 "group 1: installed a snapshot" && logged 3 "group 2: installed a snapshot"
}

restarts() {
    nodes 3
    for node in 1 2 3; do serve "$node"; done
    send_many 20 1,2
    agree
    checkpoint
    send_many 2 1
    local before
    before="$(shown 1 1,2)"
    same "warnings in a healthy service" "" "$(grep -h "another snapshot" "$KV_CLUSTER"/node-*/log)"

    say "a restart executes only the messages after the checkpoint"
    for node in 1 2 3; do crash "$node"; done
    for node in 1 2 3; do serve "$node"; done
    same "count and hash" "$before" "$(shown 1 1,2)"
    expect 0 test "$(shown 1 3)" -le 2

    say "an empty replica gets the state and the sessions from a snapshot"
    agree
    await 60 refills_from_snapshots
    send_many 2 1,2
    agree

    say "a program that cannot use the checkpoint is refused, and changes nothing"
    crash 3
    expect 1 tally_on 3 plain
    has "without callbacks" "has no callbacks to load it" "$err"
    expect 1 tally_on 3 threads
    has "with threads" "saved by a service without threads" "$err"
    expect 1 tally_on 3 refuses
    has "with a failing load" "load callback refuses it" "$err"
    cp "$work/3/state/1/checkpoint" "$work/good"
    damage "$work/3/state/1/checkpoint"
    expect 1 tally_on 3
    has "with damage" "state/1/checkpoint is damaged" "$err"
    cp "$work/3/state/2/checkpoint" "$work/3/state/1/checkpoint"
    expect 1 tally_on 3
    has "with another group's file" "belongs to another group" "$err"
    rm "$work/3/state/1/checkpoint"
    expect 1 tally_on 3
    has "without the file" "it is missing" "$err"
    cp "$work/good" "$work/3/state/1/checkpoint"
    serve 3
    agree
}

calls() {
    nodes 1
    serve 1 threads
    say "status notes a call that keeps a checkpoint from being made"
    send 1 wait >/dev/null &
    await 60 counts 1
    kvctl checkpoint --timeout 60s >/dev/null &
    await 60 overdue multicast_await 1
    expect 0 send 1 wake
    await 60 overdue . 0
    expect 0 wait $!

    say "a checkpoint comes between two batches, and keeps the calls that have not begun"
    local position=2 text
    mkfifo "$work"/1.fifo-{3,4}
    for text in hold hold open; do
        multicast_log append "$KV_ENDPOINTS" 1 "$text" >/dev/null &
        await 60 status_is ".groups[1].members[0].keys == $((++position))"
        kill $! # A client would send it again.
    done
    kvctl checkpoint --timeout 60s >/dev/null &
    await 60 overdue "does not end" 1
    expect 0 timeout 60 tee "$work/1.fifo-3" </dev/null
    expect 0 wait $!
    crash 1
    serve 1 threads
    expect 0 timeout 60 tee "$work/1.fifo-4" </dev/null
    await 60 counts 5
    same "count and executed messages" "5 2" "$(shown 1 1,3)"
}

backlog() {
    nodes 3
    for node in 1 2 3; do serve "$node" threads; done
    say "a follower that has several batches left to run is recovering, and one long call is no lag"
    lead 1 --to 1
    mkfifo "$work/3.fifo-1"
    expect 0 send 1 hold
    await 60 kvctl status
    for _ in 1 2 3 4 5 6; do expect 0 send 1 text; done
    await 60 status_is '[.findings[] | select(.kind == "catching_up" and .node == 3)] | length == 1'
    : >"$work/3.fifo-1"
    await 60 kvctl status
}

settings() {
    nodes 1
    say "wrong settings give an error"
    expect 1 tally_on 1 stdin </dev/null
    has "/dev/null" "stop_fd 0 cannot be polled" "$err"
    expect 1 tally_on 1 stdin <"$0"
    has "a file" "stop_fd 0 cannot be polled" "$err"
    expect 1 bash -c 'exec "$@" <&-' - tally "$KV_CLUSTER/cluster.yaml" 1 "$work/1" stdin
    has "a closed descriptor" "it is not open" "$err"
    expect 1 tally_on 1 hollow
    has "no deliver" "a deliver callback" "$err"
    for limit in 5 6 7; do
        expect 1 prlimit --nofile="$limit" tally "$KV_CLUSTER/cluster.yaml" 1 "$work/1"
        has "$limit descriptors" "open files" "$err"
    done
    expect 0 tally_on 1 stdin < <(echo)

    say "a read with too large an answer is refused"
    serve 1 verbose
    expect 1 multicast_log read "$KV_ENDPOINTS" 1
    expect 0 send 1 text
}

# The others drop their log only at the tick after the checkpoint, and until then serve from it.
gets_snapshot_while_call_waits() {
    local before
    before="$(shown 1 1)"
    send 1 wait >/dev/null &
    await 60 counts $((before + 1))
    agree
    kill -STOP "${pids[3]}"
    await 60 status_is '.groups[1].leader | . == 1 or . == 2'
    send_many 500 1 # The stopped node's socket takes the first ones.
    expect 0 send 1 wake
    for node in 1 2; do checkpoint "$node"; done
    send_many 100 1
    kill -CONT "${pids[3]}"
    agree
    logged 3 "group 1: installed a snapshot"
}

waiting() {
    nodes 3
    for node in 1 2 3; do serve "$node" threads; done
    say "a snapshot replaces a state in which a call waits"
    await 60 gets_snapshot_while_call_waits
    send_many 20 1
    agree
    kill "${pids[3]}"
    expect 0 wait "${pids[3]}"
}

work() {
    nodes 1
    for traits in "" threads; do
        say "a second of work is followed by a checkpoint ($traits)"
        rm -rf "$work/1"
        serve 1 "$traits"
        send_many 11 1 spin
        await 30 test -e "$work/1/state/1/checkpoint" # Time alone makes one due after 60 s.
        crash 1
    done
}

upgrade() {
    nodes 3
    for node in 1 2 3; do serve "$node" plain; done
    send_many 20 1,2
    say "replicas with callbacks keep the log for one without them"
    for node in 1 2; do
        crash "$node"
        serve "$node"
        send_many 20 1,2
        agree
    done
    crash 3
    for node in 1 2; do # They forget what node 3 has told them.
        crash "$node"
        serve "$node"
    done
    send_many 200 1,2
    for node in 1 2; do checkpoint "$node"; done
    send_many 200 1,2
    serve 3 plain
    agree

    say "an empty one says that it cannot catch up, and can with the callbacks"
    for node in 1 2; do checkpoint "$node"; done
    crash 3
    rm -r "$work/3"
    serve 3 plain
    await 60 logged 3 "has no load callback"
    crash 3
    serve 3
    agree
    same "the count" 460 "$(shown 1 1)"
}

callbacks() {
    nodes 3
    for node in 1 2 3; do serve "$node"; done
    send_many 20 1
    say "a failing save is noted, and tried again"
    touch "$work/1.unsavable"
    kvctl checkpoint 1 --timeout 60s >/dev/null &
    await 60 overdue "save callback fails" 1
    send_many 20 1
    expect 1 test -e "$work/1/state/1/checkpoint"
    rm "$work/1.unsavable"
    await 60 overdue . 0
    expect 0 wait $!

    say "a failing load of a snapshot ends the server, and leaves its files usable"
    checkpoint
    crash 3
    rm -r "$work/3"
    expect 1 tally_on 3 refuses
    has "the error" "load callback refuses it" "$err"
    same "its checkpoints" "" "$(find "$work/3" -name checkpoint)"
    serve 3
    agree
}

files() {
    nodes 3
    for node in 1 2 3; do serve "$node"; done
    send_many 50 1,2
    agree
    checkpoint
    say "running replicas write damaged or deleted checkpoints again, and never send them"
    for node in 1 2; do
        damage "$work/$node/state/1/checkpoint"
        rm -r "$work/$node/state/2"
    done
    crash 3
    rm -r "$work/3"
    serve 3
    agree

    say "without room for a checkpoint, the service goes on, and the last one stays"
    crash 3
    cp "$work/3/state/1/checkpoint" "$work/last"
    ln -s /dev/full "$work/full"
    serve 3
    send_many 20 1
    agree
    mv "$work/full" "$work/3/state/1/checkpoint.next"
    kvctl checkpoint 3 --timeout 60s >/dev/null 2>&1 &
    await 60 logged 3 "no room for a checkpoint"
    send_many 20 1
    agree
    expect 0 cmp "$work/last" "$work/3/state/1/checkpoint"
    rm "$work/3/state/1/checkpoint.next"
    await 60 logged 3 "checkpoints succeed again"
}

# A start passes these points too, so the loop goes on until a checkpoint has come first.
crashes() {
    nodes 1
    local before point passing
    serve 1
    for point in file.write file.sync file.rename file.sync_names; do
        say "a kill at each $point loses nothing"
        for ((passing = 1; passing < 100; passing++)); do
            send_many 2 1,2
            before="$(shown 1 1,2)"
            crash 1
            KV_FAILPOINTS="$point=kill@$passing" serve 1
            kvctl checkpoint --timeout 60s >/dev/null 2>&1 &
            wait -n -p ended $! "${pids[1]}" 2>/dev/null
            { kill -9 $! "${pids[1]}"; wait $! "${pids[1]}"; } 2>/dev/null
            local survived=$((ended != pids[1]))
            serve 1
            same "count and hash after passing $passing" "$before" "$(shown 1 1,2)"
            ((!survived)) || break
        done
    done
}

storm() {
    nodes 3
    local writers=() writer round node groups=(1 2 "1,2")
    for node in 1 2 3; do serve "$node" "$@"; done
    say "each message is executed once, among checkpoints, kills and emptied directories"
    for writer in 0 1 2 3 4 5; do
        while [ ! -e "$work/enough" ]; do
            yes "${groups[writer % 3]} text" | head -n 100 | send
        done >"$work/answers-$writer" &
        writers+=($!)
    done
    for ((round = 0; round < 12; round++)); do
        node=$((round % 3 + 1))
        await 120 counts $(($(shown 1 1) + 300))
        checkpoint
        crash "$node"
        ((round % 4 != 3)) || rm -r "${work:?}/$node"
        await 120 counts $(($(shown 1 1) + 100))
        serve "$node" "$@"
        await 120 kvctl status
    done
    touch "$work/enough"
    wait "${writers[@]}"
    same "failures" "" "$(grep -hv ^ok "$work"/answers-*)"
    for group in 1 2; do
        same "the answers of group $group" "$(seq "$(shown "$group" 1)" | md5sum)" \
            "$(grep -ho " $group:[0-9]*" "$work"/answers-* | cut -d : -f 2 | sort -n | md5sum)"
    done
    agree
}
storm_plain() { storm; }
storm_threads() { storm threads; }

"$1"
done_
