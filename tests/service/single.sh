#!/usr/bin/env bash
# A service that tolerates no fault has one node, and its deployment lets that create the cluster.
source "$(dirname "$0")/lib.sh"
describe crash 1 "security: none"
sed -i 's/^faults: 1/faults: 0/' vault.yaml
deploy
expect 0 kvctl put a 1 --timeout 60s
done_
