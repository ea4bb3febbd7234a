#!/usr/bin/env bash
# Backups are chosen and deleted by what their heads say, whatever their names and numbers are.
# Tests CT1 and CT2 of backup_catalog.h.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
cd "$work" || exit 1

# back_up DIR OPTION...: prints the name of the new file.
back_up() { kvctl backup "$@" -q -o json --timeout 30s | jq -r .file | xargs basename; }
# The cluster's directory is in use, which shows after the choice.
chooses() {
    expect 2 kvctl restore "${@:2}"
    has "the choice" " is $2/$1" "$(grep 'the newest backup' <<<"$err")"
}
files() { printf '%s\n' "$@" | sort | xargs; }
holds() { same "the files in $1" "$(files "${@:2}")" "$(find "$1" -type f -printf '%f\n' | sort | xargs)"; }

start --nodes 1 --partitions 1
await 30 status_is .id
expect 0 kvctl keygen backup key

say "a restore takes a newer file beside a series, and does not pass over one that it cannot take"
first="$(back_up series --keep 9)"
expect 0 kvctl backup series/before-upgrade.kvb
chooses before-upgrade.kvb series
at="$(date -u +%FT%T.%6NZ)"
second="$(back_up series --keep 9)"
chooses "$second" series
chooses before-upgrade.kvb series --at "$at"
expect 0 kvctl backup series/monday
expect 0 kvctl backup series/secret.kvb --backup-key key
expect 1 kvctl restore series
has "the remedy" "newer than series/$second; name the one" "$err"
has "a file without the suffix" "series/monday is a newer backup" "$err"
has "an encrypted file" "series/secret.kvb is encrypted" "$err"
chooses secret.kvb series --backup-key key
rm series/secret.kvb

say "a backup of a cluster with another name makes the choice the operator's"
KV_CLUSTER="$work/other" start --nodes 1 --partitions 1 --name other
KV_CLUSTER="$work/other" expect 0 kvctl backup series/other.kvb
KV_CLUSTER="$work/other" expect 0 kvctl cluster destroy
expect 2 kvctl restore series --dir unused
for part in "backups of 2 clusters; name the file" "series/other.kvb" "series/$second"; do has "the refusal" "$part" "$err"; done

say "a damaged head does not make the last file look old"
cp -r series damaged
rm damaged/other.kvb
last="$(back_up damaged --full-every 1)"
dd if=/dev/zero of="damaged/$last" bs=1 seek=16 count=18 conv=notrunc status=none
expect 1 kvctl restore damaged
has "the damaged file" "$last" "$err"

say "an increment with another name keeps its chain"
expect 0 kvctl backup --since "series/$second" series/tuesday
last="$(back_up series --keep 1)"
holds series "$first" "$second" "$last" before-upgrade.kvb monday other.kvb tuesday
rm series/tuesday
last="$(back_up series --keep 1)"
holds series "$last" before-upgrade.kvb monday other.kvb

# The other machine's older backup sorts into the middle of this one's chain, or after it.
for case in 000001: 000004: "000001:--backup-key key"; do
    say "the series of two machines share a directory: $case"
    read -ra key <<<"${case#*:}"
    rm -rf ours theirs
    theirs="$(back_up theirs --keep 9 "${key[@]}")"
    for _ in 1 2 3; do newest="$(back_up ours --keep 9 "${key[@]}")"; done
    needed=(ours/*)
    cp "theirs/$theirs" "ours/${case%:*}-29990101T000000Z.full.kvb"
    chooses "$newest" ours "${key[@]}"
    last="$(back_up ours --keep 2 --full-every 1 "${key[@]}")"
    holds ours "${needed[@]#ours/}" "$last"
    expect 0 kvctl backup check ours/* "${key[@]}"
done
done_
