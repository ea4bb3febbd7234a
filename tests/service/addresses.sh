#!/usr/bin/env bash
# A replica whose peer's name leads to another replica for a while finds that peer again.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/service/lib.sh
. "$(dirname "$0")/lib.sh"

names() { printf '10.0.0.%s host%s\n' 1 1 "$1" 2 3 3 4 4 >hosts; }
a_reaches() { ip netns exec a ss -Htn state established "( dst 10.0.0.$1:7400 )" | grep .; }
names 2
echo 'hosts: files' >nsswitch
mount --bind hosts /etc/hosts || skip "it cannot mount file systems here"
mount --bind nsswitch /etc/nsswitch.conf || skip "it cannot mount file systems here"
describe process 3
sed -i 's/address: 10.0.0./address: host/' vault.yaml
deploy
names 3
halt b kvd
await 30 grep "host2:7400 leads to another replica" "$(home_of a)/kvd.log"
names 2
deploy
await 30 a_reaches 2
done_
