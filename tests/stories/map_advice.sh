#!/usr/bin/env bash
# Status and doctor advise on partial zones, an unmet leader preference and used-up node ids.
. "$(dirname "$0")/../system/own_network.sh"

advises() {
    status_is "[.findings[].kind | select(test(\"partial|unmet|ids\"))] | join(\" \") == \"$*\""
}
# No other test has these ports: kvctl also looks for their owners in other network namespaces.
mkdir "$KV_CLUSTER"
cat >"$KV_CLUSTER/cluster.yaml" <<EOF
# Made by kvctl cluster start.
cluster: advised
partitions: 1
nodes:
  - {id: 1, endpoint: "tcp://127.0.0.1:7551", zone: a}
  - {id: 2, endpoint: "tcp://127.0.0.1:7552", zone: b}
  - {id: 150, endpoint: "tcp://127.0.0.1:7553"}
EOF
start
await 30 advises zones_partial node_ids_low
expect_soon 0 "kvctl node label 150 --zone" kvctl status
expect_soon 10 "has used 150 of its 192 node ids" kvctl doctor
expect 0 kvctl node label 150 --zone c
expect 0 kvctl leader prefer c
expect 0 kvctl leader prefer c --group 1
await 30 advises node_ids_low

say "the preferred zone is gone"
expect 0 kvctl node label 150 --zone d
expect_soon 10 "'c' cannot be met, because group 0" kvctl doctor
expect 0 kvctl leader prefer a
expect_soon 10 "'c' cannot be met, because group 1" kvctl doctor
await 30 kvctl status
expect 0 kvctl leader prefer any --group 1
await 30 advises node_ids_low
done_
