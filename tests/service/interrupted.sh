#!/usr/bin/env bash
# deploy and renew of a service of the kind $1 are killed at each of their steps; the same command then finishes.
source "$(dirname "$0")/lib.sh"
describe "$1" 3 "security: none"

# killed_at STEP COMMAND...: false when it has fewer steps.
killed_at() {
    echo "$1" >uses-left
    { service "${@:2}"; } >/dev/null 2>&1
    local code=$?
    rm uses-left
    [ $code = 137 ]
}

for ((step = 1; failures == 0; step++)); do
    killed_at $step deploy || break
    deploy
    expect 0 ask put step $step
    expect 0 service destroy --yes
done
say "deploy was killed at $((step - 1)) steps"
watch_history
for ((step = 1; failures == 0; step++)); do
    killed_at $step renew a || break
    expect 0 service renew a
    await 60 serves_at "a b c"
done
say "renew was killed at $((step - 1)) steps"
check_history
done_
