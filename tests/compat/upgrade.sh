#!/usr/bin/env bash
# shellcheck disable=SC2034,SC2154 # the commands of the manual read and set them
# Nodes of the released version and of this one serve a bank together: forwards, back and forwards again, and then the level rises.
. "$(dirname "$0")/lib.sh"

old="$KV_RELEASED/bin"

# Rounds of the bank, by the clients of each version in turn, until told to stop.
bank() {
    until [ -e "$work/stop" ]; do
        for bin in "$old" "$KV_BIN"; do
            "$bin/kvbench" bank --accounts 40 --clients 4 --moves 20 --seconds "${KV_BANK_SECONDS:-4}" --timeout 20s -o json || return 1
        done
    done
}

# The steps are those of the manual. A host is a node of the local cluster, and its package is a directory of programs.
. "$(dirname "$0")/../operate/manual.sh"
hosts="1 2 3"
scp() { mkdir -p "$work/host-$host"; }
ssh() { eval "${2//\/etc\/kv/$work/host-$1}"; }
apt-get() { ln -sf "$debs/kvd" "$work/host-$host/kvd"; }
systemctl() {
    kvctl checkpoint "$host" # for the next program to read
    env "$(cat "$work/host-$host/level.env")" kvctl cluster restart "$host" --kvd "$(realpath "$work/host-$host/kvd")" --timeout 60s
}

start --nodes 3 --partitions 3 --kvd "$old/kvd"
bank >"$work/bank.json" 2>"$work/bank.err" &
banker=$!
for bin in "$KV_BIN" "$old" "$KV_BIN"; do
    say "node by node to $bin"
    debs="$bin" manual upgrade
    expect "$([ "$bin" = "$old" ] && echo 4 || echo 0)" kvctl upgrade --dry-run --timeout 60s
    await 30 status_is '.level == 2 and .id == null'
done

say "a key gets no end that a node which goes back could not read"
gate=(redis-cli -u "redis://$(kvctl cluster status -o json | jq -r .gate.redis)")
has "below the level" TRYAGAIN "$("${gate[@]}" setex ending 1000 v)"

say "nobody holds the level any more"
manual upgrade-finish
await 20 status_is '.level > 2 and .level == .nodes[0].level_max and .id != null'
expect_soon 0 OK "${gate[@]}" setex ending 1000 v
touch "$work/stop"
wait "$banker"
ended=$?
same "the bank ends well: $(cat "$work/bank.err")" 0 "$ended"
expect 0 jq -es 'length >= 2 and all(.correct) and (map(.transfers.ok) | add > 0)' "$work/bank.json"
await 60 kvctl status
done_
