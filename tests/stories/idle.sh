#!/usr/bin/env bash
# With distant deadlines an idle cluster orders few entries, and still keeps time.
# shellcheck disable=SC2317 # await calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"

entries() { status_of '[.groups[] | [.members[].commit] | max] | add'; }

# The time since the key was written lies between two measured ones.
check_ttl() {
    local before after left
    before="$(now_ms)"
    left="$(kvctl ttl lasting -o json | strict_jq -r .ttl_ms)"
    after="$(now_ms)"
    same "the TTL, $left ms, is not too short" 1 $((left >= 3600000 - (after - sent)))
    if is_timed; then same "the TTL, $left ms, is not too long" 1 $((left <= 3600000 - (before - written) + 1000)); fi
}

# At this level the keys get durations, which need TICKs as leases do. Upgraded clusters still have some.
KV_LEVEL_MAX=49 KV_MEMORY_MIB=256 start --nodes 3 --partitions 8
expect 10 kvctl doctor
same "its warnings, other than those about the level" "" "$(grep ^warning <<<"$out" | grep -v "is at 49")"
has "the doctor" "recent changes for watches 4 MiB a partition" "$out"
for key in a b c d e f g h; do expect 0 kvctl put "$key" 1 --ttl 24h; done
expect 0 kvctl session open --ttl 1h
sent="$(now_ms)"
expect 0 kvctl put lasting 1 --ttl 1h
written="$(now_ms)"
sleep 4 # Real time must pass.
before="$(entries)"
sleep 8
same "entries of nine groups in 8 s are few" 1 $(($(entries) - before <= 30))
check_ttl

say "a write and a change of leader lose no time"
group="$(kvctl where lasting -o json | strict_jq -r '.. | .partition? // empty')"
for _ in 1 2 3; do
    sleep 2
    lead "$group" --to $(($(leader_of "$group") % 3 + 1))
done
expect 0 kvctl mput a 2 b 2 c 2 d 2 e 2 f 2 g 2 h 2
check_ttl

say "the doctor warns of a limit that is too low"
expect 0 kvctl cluster stop
KV_MEMORY_MIB=256 KVD_OPTIONS="--write-buffer-mib 200" start
await 30 kvctl status
has "the doctor" "may need 542 MiB under load, but its memory limit is 256 MiB" "$(kvctl doctor)"
done_
