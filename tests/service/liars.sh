#!/usr/bin/env bash
# With one kvd that lies, in a service of the kind ${1:-process}, clients see only right answers, and tend replaces it.
# With "main" as the second argument, it only lies in its replies.
# Tests AT1 of bft.md.
source "$(dirname "$0")/lib.sh"
kind=${1:-process} count=3 spare=d rest="b c"
[ "$kind" = machine ] && count=4 spare=e rest="b c d"
describe "$kind" $((count + 1))
deploy --kvd "$KV_BIN/kvd-liar"
watch_history
liar=$(home_of a) # it leads the first term

for lie in replies logs silence; do
    say "a lies: $lie"
    touch "$liar/lie-$lie"
    history_grows
    rm "$liar/lie-$lie"
    if [ "${2:-}" = main ]; then
        check_history
        done_
    fi
done
await 120 serves_at "a $rest"

say "a state that has gone wrong is noticed at the next checkpoint, and made anew"
touch "$liar/lie-state"
history_grows
head -c 1000000 /dev/zero >large
fill() { ask mput --read-files 1 @large 2 @large 3 @large; grep -q "damaged or differs from the certified state" "$liar/kvd.log"; }
await 120 fill
await 120 test -d "$liar/data/state"

say "a attests wrong answers: it is found out, and replaced, also by a tend that dies"
touch "$liar/lie-answers"
await 120 service_is '.members[0] | .lag < 100 and .state == "lies"'
history_grows
expect 9 service status
tend
await 120 test -d "at/vault/$spare/member-2"
end_tend
tend
await 120 serves_at "$rest $spare"
await 120 test ! -d "$liar"
end_tend
has "what tend says" "a has signed a false statement: replacing it" "$(cat tend.log)"
await 120 refuses "a has shown Byzantine behaviour" replace b
check_history
done_
