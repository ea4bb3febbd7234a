#!/usr/bin/env bash
# Members of a service of kind crash get its procedures, also new ones; where members may lie, calls are refused.
source "$(dirname "$0")/lib.sh"
install -D -t code "$KV_BIN/procedures/examples.so"
describe crash 3 "procedures: code"
deploy
expect 0 ask procedures use examples
expect 0 ask call '{api}' limit 'eve 100'
await 100 service renew
expect 0 ask call '{api}' limit 'eve 100'
expect 0 service destroy --yes

describe process 3
deploy
expect 7 ask call '{api}' limit 'eve 100'
has "the reason" "a BFT service supports" "$err"
done_
