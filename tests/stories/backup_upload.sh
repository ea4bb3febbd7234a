#!/usr/bin/env bash
# A backup of a series counts only when its upload command has succeeded. A directory is the store.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
export KVD_OPTIONS=--unsafe-no-sync
cd "$work" || exit 1
start --nodes 1 --partitions 1
copy='echo copying && cp backups/*.kvb store/'
last() { status_of .last_backup_us; }
newest() { kvctl backup check "$1"/*.kvb -o json | strict_jq -r '[.result[].time_us] | max'; }
upload_fails() { status_is "[.findings[] | select(.kind == \"upload_fails\")] | length == $1"; }
has_metric() { curl -fsS "$(status_of '.nodes[0].monitor')/metrics" | grep "^kv_problem{kind=\"upload_fails\".* $1\$"; }
has_ended() { [ ! -e "/proc/$1" ] || grep -q '^State:.Z' "/proc/$1/status"; }

say "a failed upload keeps the file, and is not recorded"
expect 1 kvctl backup --keep 5 backups --upload "$copy"
has "the error" "exit code 1, so backups/000001" "$err"
expect 0 kvctl backup check backups/000001*
expect 0 status_is '[.last_backup_us] == [null]'
await 30 upload_fails 1
await 30 has_metric 1
same "doctor's verdict" note "$(kvctl doctor -o json --timeout 30s | jq -r '.result[] | select(.kind == "upload_fails") | .verdict')"

say "the next upload catches up, and its output stays out of stdout"
mkdir store
expect 0 kvctl put key value
expect 0 kvctl backup --keep 5 backups --upload "$copy" -o json
same "the recorded time" "$(strict_jq -r .created_us <<<"$out")" "$(last)"
has "stderr" copying "$err"
same "the store" "$(ls backups)" "$(ls store)"
await 30 upload_fails 0
await 30 has_metric 0

say "the timer's variable names the command, and only a series runs it"
KV_UPLOAD="$copy" expect 0 kvctl backup --keep 5 backups
same "the recorded time" "$(newest store)" "$(last)"
KV_UPLOAD=false expect 0 kvctl backup single.kvb
recorded="$(last)"

say "during an outage, backups and pruning go on at their interval"
kvctl backup --every 100ms --keep 1 outage --upload 'echo >>tries; false' >/dev/null 2>log &
series=$!
await 50 awk 'END { exit NR < 4 }' tries
kill "$series"
expect 130 wait "$series"
same "the first backup" "" "$(find outage -name '000001*')"
same "the recorded time" "$recorded" "$(last)"
has "the log" "--keep deletes outage/000001" "$(cat log)"

say "a backup without an upload hides no failure, and only files that were never uploaded get a warning"
expect 0 kvctl backup --keep 1 mixed --upload true
expect 1 kvctl backup --keep 1 mixed --upload false
same "warnings of an uploaded file" 0 "$(grep -c 'keep deletes' <<<"$err")"
expect 0 kvctl backup --keep 1 mixed
has "the warning" "--keep deletes mixed/000002" "$err"
expect 1 kvctl backup --keep 1 never --upload false
expect 0 kvctl backup --keep 1 never
has "the warning in a series whose uploads never worked" "--keep deletes never/000001" "$err"
await 30 upload_fails 1
has "the note" "--upload true" "$(status_of '.findings[].text')"
recorded="$(last)"

say "no file of a series ever changes, and a kill during an upload loses no mark"
files() { find fixed -type f -printf '%p %s %T@ ' -exec cksum {} ';' | sort; }
expect 1 kvctl backup --keep 9 fixed --upload false
before="$(files)"
rm fixed/.uploaded
expect 0 kvctl backup --keep 9 fixed --upload true
# shellcheck disable=SC2016 # The upload's shell expands it.
expect 137 kvctl backup --keep 9 fixed --upload 'kill -KILL $PPID'
same "the changed files" "" "$(comm -23 <(echo "$before") <(files))"
await 30 flock -n fixed true
cp -a fixed released
rmdir released/.uploaded-2 && echo 2 >released/.uploaded # as version 0.10 wrote it
cp -a fixed fetched
mkdir fetched/.uploaded-{0,1} # as rsync leaves them
for name in fixed released fetched; do
    expect 0 kvctl backup --keep 1 "$name"
    same "the files that were not uploaded" "deletes $name/000003" "$(grep -o 'deletes [^-]*' <<<"$err")"
done
expect 0 kvctl backup --keep 1 fetched --upload true
same "the counters" fetched/.uploaded-5 "$(echo fetched/.uploaded-*)"

say "the timer's user can read what a first run by root has left for good"
expect 0 sh -c 'umask 077 && kvctl backup --keep 1 private --upload true'
same "the modes" "644 755" "$(stat -c %a private/.uploaded private/.uploaded-1 | xargs)"

say "a series with a key is not uploaded beside a file without one"
expect 0 kvctl keygen backup backup.key
expect 0 kvctl backup --keep 9 fixed --backup-key backup.key
expect 1 kvctl backup --keep 9 fixed --backup-key backup.key --upload 'echo copying'
same "the messages" "$(echo fixed/000004*) is not encrypted" "$(grep -oE '\S+ is not encrypted|copying' <<<"$err" | xargs)"
rm fixed/000004*
expect 0 kvctl backup --keep 9 fixed --backup-key backup.key --upload 'echo copying'
has "the upload" copying "$err"
recorded="$(last)"

say "the command's processes end with kvctl, and hold the directory's lock until then"
for signal in TERM KILL; do
    rm -f pid
    # shellcheck disable=SC2016 # The upload's shell expands it.
    kvctl backup --keep 5 backups --upload 'trap "exit 0" TERM; sleep 600 & echo $! >pid; wait' >/dev/null 2>log &
    series=$!
    await 30 test -s pid
    expect 1 kvctl backup --keep 5 backups
    has "the error" "another kvctl" "$err"
    kill -s "$signal" "$series"
    wait "$series"
    await 30 has_ended "$(cat pid)"
    same "the recorded time" "$recorded" "$(last)"
done

say "slips"
expect 2 kvctl backup single.kvb --upload true
has "the error" "requires a series" "$err"
expect 2 kvctl backup --keep 5 backups --upload ''
expect 2 kvctl backup --keep 3 s3:backups
has "the remedy" "--upload" "$err"
expect 2 kvctl backup check
expect 0 test ! -e s3:backups -a ! -e check
for name in ./s3:file 2027-01-01T12:00:00.kvb; do
    expect 0 kvctl backup "$name" -q
    same "the warnings" "" "$err"
done

say "the store alone restores the cluster"
expect 0 kvctl cluster destroy -q
expect 0 kvctl restore store --dir "$KV_CLUSTER" --nodes 1 --timeout 60s
expect 0 kvctl get key
done_
