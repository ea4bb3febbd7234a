#!/usr/bin/env bash
# A service of kind process whose replica c is 100 ms away. Its TLS handshake ends long after the others have answered.
source "$(dirname "$0")/lib.sh"
move_away 3 50

say "deploy and status wait for the distant replica"
describe process 3
expect 0 service deploy --timeout 60s
[ "$failures" = 0 ] || done_
await 60 serves_at "a b c"

say "it has its share of the receipt key"
expect 0 ask put a 1
halt b kvd
expect 0 ask service receipt a proof
expect 0 is_receipt proof

say "stop notices that it still runs"
sed -i "/name: c/s|dir: $work/at|dir: $work/elsewhere|" vault.yaml
await 60 refuses "still answers" stop
describe process 3
done_
