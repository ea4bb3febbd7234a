#!/usr/bin/env bash
# lost_files.sh only|one|all running|stopped delete|truncate|damage [FILE]: each kind of file is
# harmed on an only replica, on one of three, or on all three. An operator does only what the
# programs advise. Then every acknowledged key is back, or a message has said that it may be lost.
# Tests SG3 and SG4 of salvage_gather.c.
# shellcheck disable=SC2317 # await and expect call the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/lib.sh"
export KVD_OPTIONS="--segment-mib 1 --election-ms 300"
alarms_expected=1 scope="$1" moment="$2" harm="$3" old="$KV_CLUSTER"
nodes=(1 2 3) victims=(1)
[ "$scope" != only ] || nodes=(1)
[ "$scope" != all ] || victims=(1 2 3)

# A file, and the keys that no message excuses. The early ones are in checkpoints.
table=(
    "META all" "IDENTITY all" "DIRECTORY all" "PEERS all" "LOCK all" "AUDIT all" "CLOSED all" "USERS all"
    "first-segment early" "last-segment early" "wal/*.seg early"
    "state/0/data.mdb all" "state/1/data.mdb none"
)

data() { echo "$old/node-$1/data"; }
put() { # PREFIX COUNT BYTES
    seq "$2" | jq -c "{op: \"put\", id: \"$1\(.)\", key: \"$1\(.)\", value: (\"$1\(.)\" + \"x\" * $3)}" |
        kvctl pipe --timeout "${patience:-60s}" | jq -r 'select(.status == "ok") | .id' >>"$work/acked"
}
lost() {
    kvctl scan --limit 5000 --timeout 60s | awk 'index($2, $1 "x") == 1 { print $1 }' | sort |
        comm -13 - <(sort -u "$work/acked")
}
prune() { put filler 12 100000 && kvctl checkpoint --timeout 60s && ! compgen -G "$old/node-*/data/wal/00000001.seg"; }
kill_all() { for node in "${nodes[@]}"; do kvctl cluster kill "$node" >/dev/null 2>&1; done; }

# Damage and truncation are in the middle of the bytes in use.
harm_file() {
    python3 - "$harm" "$@" <<'PYTHON'
import os, sys
for path in filter(os.path.exists, sys.argv[2:]):
    with open(path, "r+b") as file:
        content = file.read().rstrip(b"\0")
        middle = len(content) // 2
        if sys.argv[1] == "delete":
            os.unlink(path)
        elif sys.argv[1] == "truncate":
            file.truncate(middle)
        else:
            file.seek(middle)
            file.write(bytes(byte ^ 1 for byte in content[middle:middle + 4096]))
PYTHON
}
files_of() {
    case "$2" in
        first-segment) files_of "$1" 'wal/*.seg' | head -n 1 ;;
        last-segment) files_of "$1" 'wal/*.seg' | tail -n 1 ;;
        *) compgen -G "$(data "$1")/$2" | sort ;;
    esac
}

is_running() { grep -qs kvd "/proc/$(cat "$old/node-$1/pid" 2>/dev/null)/cmdline"; }

# Succeeds when all is well, or when there is advice. $ended lists the nodes that have exited.
has_settled() {
    ended=() advice=""
    for node in "${nodes[@]}"; do is_running "$node" || ended+=("$node"); done
    if [ "${#ended[@]}" -gt 0 ]; then
        advice="$(tail -n 1 "$old/node-${ended[0]}/log")"
        [ $((2 * ${#ended[@]})) -gt "${#nodes[@]}" ] || exits 10 kvctl status --timeout 300ms ||
            grep -q 'kvd repair\|PEERS' <(kvctl status --timeout 300ms)
    else
        advice="$(kvctl status --timeout 300ms)" && advice="" && return
        echo "$advice"
        [[ "$advice" = *@(kvd repair|PEERS file|ALARM once)* ]]
    fi
}

salvage() {
    kvctl salvage "$work/saved" "$old"/node-*/data </dev/null >>"$work/said" 2>&1 ||
        expect 0 kvctl salvage "$work/saved" "$old"/node-*/data <<<"$(grep -o 'lose data of group[ 0-9]*' "$work/said")"
    KV_CLUSTER="$work/new"
    expect 0 kvctl restore "$work/saved" --nodes 1 --timeout 60s
}

repair() {
    local others
    kill_all
    for node in "${nodes[@]}"; do
        mapfile -t others < <(compgen -G "$old/node-[!$node]/data")
        kvd repair "$(data "$node")" "${others[@]}" >>"$work/said" 2>&1 || return
    done
}

follow_advice() {
    for _ in 1 2 3 4; do
        kvctl cluster restart "${nodes[@]}" --timeout 1ms >/dev/null 2>&1
        await 20 has_settled || return
        echo "$advice" >>"$work/said"
        if [ -z "$advice" ]; then
            return
        elif [[ "$advice" = *"IDENTITY: damaged"*"move the file elsewhere"* ]]; then
            for node in "${ended[@]}"; do rm "$(data "$node")/IDENTITY"; done
            steps+=" identity"
        elif [[ "$advice" = *"quorum without this node, move"* ]] && exits 10 kvctl status --timeout 300ms >/dev/null 2>&1; then
            mv "$(data "${ended[0]}")" "$old/aside"
            steps+=" rebuild"
        elif [[ "$advice" = *"kvd repair"* ]] && repair; then
            steps+=" repair"
        elif [[ "$(tail -n 1 "$work/said")" = *"kvctl salvage"* ]]; then
            kill_all
            steps+=" salvage"
            salvage
            return
        elif [[ "$advice" = *"remove the PEERS file"* ]]; then
            kill_all
            rm "$old"/node-*/data/PEERS
            steps+=" peers"
        elif [[ "$advice" = *"ALARM once"* ]]; then
            rm "$old"/node-*/data/ALARM
            steps+=" alarm"
        fi
        kill_all
    done
    complain "the advice leads nowhere: $advice"
}

try() {
    local safe="$2" paths missing
    steps=""
    rm -rf "$old" "$work/saved" "$work/said"
    cp -a "$work/template" "$old"
    cp "$work/acked-before" "$work/acked"
    if [ "$moment" = running ]; then
        expect 0 kvctl cluster restart "${nodes[@]}" --timeout 60s
        await 60 kvctl status
    fi
    mapfile -t paths < <(for node in "${victims[@]}"; do files_of "$node" "$1"; done)
    expect 0 test "${#paths[@]}" -gt 0
    harm_file "${paths[@]}"
    if [ "$moment" = running ]; then
        patience=1s put after 20 10 2>/dev/null
        if [[ "$harm $1" = delete\ @(META|DIRECTORY|last*|*/*) ]]; then
            safe=all
            for node in "${victims[@]}"; do
                await 10 grep ALARM "$old/node-$node/log"
            done
            await 30 kvctl status
        fi
        kill_all
    fi
    follow_advice
    [ "$failures" = 0 ] || { echo "in the row $1" && cat "$work/said" && done_; }
    missing="$(lost)"
    say "$1:${steps:- nothing to do}; $(wc -w <<<"$missing") keys lost"
    if [[ "$scope" = one || "$safe" = all ]] || ! grep -qE 'LOST|MAY BE MISSING|writes (may be|are) lost' "$work/said"; then
        same "lost keys" "" "$(head -n 5 <<<"$missing")"
    elif [ "$safe" = early ]; then
        same "lost keys of checkpoints" "" "$(grep -m 5 early <<<"$missing")"
    fi
    expect 0 kvctl put last 1 --timeout 60s
    [ "$failures" = 0 ] || { cat "$work/said" && done_; }
    expect 0 kvctl cluster destroy
    KV_CLUSTER="$old"
}

KV_SECURE=1 start --nodes "${#nodes[@]}" --partitions 1
expect 0 kvctl partition add --yes --timeout 120s # for the file DIRECTORY
put early 1000 100
await 60 prune
await 60 status_is 'all(.groups[]; [.members[].keys] | unique | length == 1)'
expect 0 kvctl checkpoint --timeout 60s
for round in {a..j}; do put "late$round" 10 9000; done
expect 0 kvctl cluster stop
mv "$old" "$work/template"
mv "$work/acked" "$work/acked-before"
for row in "${table[@]}"; do
    [[ "$row" != "${4:-}"* ]] || try "${row% *}" "${row#* }"
done
done_
