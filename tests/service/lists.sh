#!/usr/bin/env bash
# Clients of a service of kind machine refuse a list that has ended, until the operator signs it again; members keep that over a restart.
# And members that have come by an image, or from their own checkpoint, answer scans and transactions like the others.
# Tests AT3 of bft.md.
source "$(dirname "$0")/lib.sh"
make_clock
[ -n "$shim" ] || skip "a build with a sanitizer cannot preload a library"
write_clock $((31 * 86400))
later() { LD_PRELOAD="$shim" kvctl "$@"; }
describe machine 4 "security: none"
deploy
expect 0 ask put a 1

has_ended() { { later --timeout 500ms get a 2>&1 || true; } | grep "membership list has expired"; }
await 120 has_ended
expect 9 later service status vault.yaml
expect 0 later service deploy vault.yaml
expect 0 service stop
deploy
expect 0 later --timeout 60s get a

expect 0 kvbench run --records 200 --load-only --timeout 60s
expect 0 ask delete a
await 120 service renew b
halt c kvd
deploy
for workload in e "f --keys-per-command 3"; do
    # shellcheck disable=SC2086 # words are wanted
    expect 0 kvbench run -w $workload --records 200 --no-load --clients 8 --operations 200 --timeout 60s
done
await 120 service renew d
expect 1 grep -r --include='*.log' ALARM at
done_
