#!/usr/bin/env bash
# A service of the kind $1 whose certificates have all expired serves again after one deploy, and a running one needs no restart.
source "$(dirname "$0")/lib.sh"
make_clock
[ -n "$shim" ] || skip "a build with a sanitizer cannot preload a library"
export LD_PRELOAD="$shim"
describe "$1" 3
deploy
expect 0 ask put kept 1
pids() { cat at/vault/*/member-*/kvd.pid; }
before=$(pids)

say "tend reissues them in time"
write_clock $((600 * 86400))
cp "$(home_of c)/data/key.pem" old.pem
tend
await 120 exits 1 cmp old.pem "$(home_of c)/data/key.pem"
await 120 cmp vault.service/keys/node-3.pem "$(home_of c)/data/key.pem"
end_tend
write_clock $((800 * 86400))
await 120 service status
same "the processes" "$before" "$(pids)"

say "deploy does so after they have expired"
write_clock $((1400 * 86400))
halt b kvd
expect 9 service status
has "the warning" "the certificate of the admin has expired" "$err"
deploy
expect 0 ask get kept
await 120 service status
done_
