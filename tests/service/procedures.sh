#!/usr/bin/env bash
# Members of a service of kind crash get its procedures, also new ones.
source "$(dirname "$0")/lib.sh"
install -D -t code "$KV_BIN/procedures/examples.so"
describe crash 3 "procedures: code"
deploy
expect 0 ask procedures use examples
expect 0 ask call '{api}' limit 'eve 100'
await 100 service renew
expect 0 ask call '{api}' limit 'eve 100'
done_
