# shellcheck shell=bash
# What write_stored.sh and stored.sh share. Their argument names a fixture as KIND_RELEASE[_VARIANT].
# Its script is KIND_RELEASE.sh, or else KIND.sh, and defines two functions. 'write' runs with the
# release's programs and ends with 'store'. 'check' runs with today's, on what was stored.

# Stored clusters name their ports, so they get a network of their own, also without root.
if [ -z "${KV_OWN_NETWORK:-}" ] && [ "$EUID" != 0 ] && PATH="$PATH:/usr/sbin:/sbin" unshare -rn ip link set lo up 2>/dev/null; then
    exec unshare -r bash "$0" "$@"
fi
stored="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
# shellcheck source=tests/system/lib.sh
. "$stored/../../system/lib.sh"
# shellcheck source=tests/operate/manual.sh
. "$stored/../../operate/manual.sh"
[ -n "${KV_OWN_NETWORK:-}" ] || skip "it needs a network of its own"

# shellcheck disable=SC2034 # the fixtures' scripts use the variant
IFS=_ read -r kind release variant <<<"${1:?the name of a fixture}"
# shellcheck disable=SC2034 # stored.sh and write_stored.sh use it
archive="$stored/archives/$release/$1.tar.xz"
unset KV_SECURE KV_LEVEL_MAX
export KVD_OPTIONS="--segment-mib 1"
cd "$work" || exit 1

end_all() {
    local file
    jobs -p | xargs -r kill 2>/dev/null
    [ ! -f "$work/vault.yaml" ] || (cd "$work" && kvctl service destroy vault.yaml --yes -q)
    for file in "$work"/*/cluster.yaml; do
        [[ ! -d "${file%/*}/node-1" || "${file%/*}" = "$KV_CLUSTER" ]] || kvctl cluster destroy -q --dir "${file%/*}"
    done
    finish
}
trap end_all EXIT

ctl() { kvctl --timeout 60s "$@"; }
# put_stdin KEY: releases before 0.13 have no --read-files.
put_stdin() { if kvctl help put | grep -e --read-files >/dev/null; then ctl put "$1" - --read-files; else ctl put "$1" -; fi; }
at_source() { KV_CLUSTER="$work/source" "$@"; }
gate_address() { sed -n "s/^$1 //p" "$KV_CLUSTER/gate/addresses"; }
redis() { redis-cli --no-auth-warning -u "redis://${login:-}$(gate_address redis)" "$@"; }
post() { curl --noproxy '*' -fsS --retry 10 -H 'Content-Type: application/json' -d "$2" "${@:3}" "$(gate_address http)$1"; }
is_before() { [ "${release#0.}" -lt "${1#0.}" ]; }
replicas_agree() { await 60 status_is 'all(.groups[]; [.members[].digest] | unique | length == 1)'; }
a_write_waits() { kvctl top --count 1 --interval 50ms -o json | jq -e 'any(.tables.groups[]; .waiting > 0)'; }

# record NAME COMMAND...: keeps what the release prints.
record() {
    expect 0 "${@:2}"
    mkdir -p "$work/expected"
    cp "$work/out" "$work/expected/$1"
}
recorded() { cat "$work/expected/$1"; }

# matches NAME COMMAND...: today's programs print what the release did.
matches() {
    expect 0 "${@:2}"
    same "what differs from the recorded '$1'" "" "$(diff -a "$work/expected/$1" "$work/out" 2>&1 | head | cut -c 1-200)"
}

# crash: kills all nodes at once, and then the gateway and the script's clients.
crash() {
    local pids
    mapfile -t pids < <(awk '{print $1}' "$KV_CLUSTER"/node-*/pid; jobs -p)
    kill -9 "${pids[@]}" 2>/dev/null
    wait 2>/dev/null
    expect 0 kvctl cluster stop
}

# reopen: starts the stored cluster, which must reach today's level.
reopen() {
    start --timeout 60s
    await 60 status_is '.id != null and .level == .nodes[0].level_max'
}

# restore BACKUP [OPTION...]: replaces the cluster.
restore() {
    [ ! -f "$KV_CLUSTER/cluster.yaml" ] || { check_alarms && expect 0 kvctl cluster destroy -q; }
    KV_CLUSTER="$work/restored"
    expect 0 kvctl restore "$@" --nodes 1 --timeout 60s
}

# describe_service [LINE...]: a BFT service with three places, which the other functions then use.
describe_service() {
    printf '%s\n' "service: vault" "kind: process" "faults: 1" "units: none" "$@" "places:" >vault.yaml
    for i in 1 2 3; do echo "  - {name: p$i, address: '127.0.0.$((i + 1)):7400'}" >>vault.yaml; done
    KV_CLUSTER="$work/vault.kvs"
}
service() { if [ "$1" = stop ]; then kvctl service stop vault.yaml; else kvctl service "$1" vault.yaml --timeout 200s "${@:2}"; fi; }

# install_programs: a fixture has no programs, so the stored replicas get today's.
install_programs() {
    local script
    KV_CLUSTER="$work/vault.kvs"
    for script in vault.service/places/vault/*/member-*/{kvd,kvcounter}.sh; do
        expect 0 install -D "$KV_BIN/$(basename "$script" .sh)" "${script%/*}/$(cut -d ' ' -f 2 "$script")"
    done
}

# build_procedures SOURCE NAME: a procedure file, from the release's source and header.
build_procedures() {
    mkdir -p "$work/procedures"
    expect 0 env -C "$KV_RELEASED/released" cc -shared -fPIC -Os -s -Ipartition/calls "$1" -o "$work/procedures/$2.so"
    record machine uname -m
}
install_procedures() { install -D -t "$KV_CLUSTER/procedures" "$work"/procedures/*.so; }

# shellcheck source=/dev/null
if [ -f "$stored/${kind}_$release.sh" ]; then . "$stored/${kind}_$release.sh"; else . "$stored/$kind.sh" || exit 2; fi
