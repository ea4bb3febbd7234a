#!/usr/bin/env bash
# Under a load of large values, which fills checkpoints and files of the log, members and counters are killed, alone and all at once, one loses
# its checkpoint, and one is renewed: no command fails, no state differs, and the log is pruned.
# Tests rules 15 and 16 of bft.md.
source "$(dirname "$0")/lib.sh"
describe process 3 "security: none"
deploy
watch_history
load() { kvbench run -w "$1" --records 60 --value-bytes 1000000 --clients 8 --operations "$2" --timeout 120s "${@:3}" >load.log 2>&1; }
expect 0 load put 1

for victims in "a kvd" "b kvcounter" "c kvd" "a kvd b kvd c kvd a kvcounter b kvcounter c kvcounter"; do
    say "killed: $victims"
    load a 100 --no-load &
    history_grows
    # shellcheck disable=SC2086 # words are wanted
    set -- $victims
    while [ $# -gt 0 ]; do halt "$1" "$2"; flock "$(home_of "$1")/kvd.lock" true; shift 2; done
    [ "$victims" != "c kvd" ] || rm -r "$(home_of c)/data/state"
    deploy
    wait $! || complain "the load: $(cat load.log)"
done

say "renewed"
load a 200 --no-load &
expect 0 service renew a
wait $! || complain "the load: $(cat load.log)"
check_history
await 60 test ! -e "$(home_of b)/data/wal/00000001.seg"
expect 1 grep -r --include='*.log' ALARM at
done_
