#!/usr/bin/env bash
# The manual's upload, with the real rclone and an S3 server on loopback. The server hangs for a
# while, and then the cluster and its local backups are lost.
if [ -z "${KV_OWN_NETWORK:-}" ]; then # The test's own network reaches no package server.
    pushd "$(dirname "$0")/../.." >/dev/null || exit 1
    # shellcheck source=tests/operate/kubernetes/tools.sh
    . tests/operate/kubernetes/tools.sh
    use_tools bucket rclone seaweedfs
    popd >/dev/null || exit 1
fi
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
# shellcheck source=tests/operate/manual.sh
. "$(dirname "$0")/manual.sh"
[ -n "${KV_OWN_NETWORK:-}" ] || skip "it needs a network of its own" # The server has fixed ports.
cd "$work" || exit 1

mkdir server
echo '{"identities": [{"name": "kv", "actions": ["Admin", "Read", "Write", "List"],
    "credentials": [{"accessKey": "test", "secretKey": "test-secret"}]}]}' >s3.json
weed server -dir=server -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
    -master.volumeSizeLimitMB=64 -s3 -s3.config=s3.json >server.log 2>&1 &
server=$!
trap 'kill -KILL "$server"; kvctl cluster destroy -q --dir kv-fetched; finish' EXIT
export RCLONE_CONFIG="$work/rclone.conf" RCLONE_TIMEOUT=2s RCLONE_RETRIES=1 RCLONE_LOW_LEVEL_RETRIES=1
printf '%s\n' '[s3]' type=s3 provider=SeaweedFS endpoint=http://127.0.0.1:8333 access_key_id=test \
    secret_access_key=test-secret >"$RCLONE_CONFIG"
await 120 rclone mkdir s3:bucket
await 120 rclone copy s3.json s3:bucket/probe

start --nodes 1
expect 0 kvctl keygen backup backup.key
expect 0 kvctl put before 1
RCLONE_TIMEOUT=1m manual upload
recorded="$(status_of .last_backup_us)"

say "while the server hangs, backups go on, and none counts"
kill -STOP "$server"
for key in during1 during2; do
    expect 0 kvctl put "$key" 1
    expect 1 eval "$(manual_block run upload)"
done
same "the recorded time" "$recorded" "$(status_of .last_backup_us)"

say "the next upload catches up"
kill -CONT "$server"
export RCLONE_TIMEOUT=1m
expect 0 kvctl put after 1
manual upload
expect 0 status_is ".last_backup_us > $recorded"
same "the bucket" "$(ls backups)" "$(rclone lsf s3:bucket/kv)"

say "so does it after an interrupted upload, which a directory as the store keeps as a short file"
first="$(basename backups/000001*)"
head -c 100 "backups/$first" | rclone rcat "s3:bucket/kv/$first"
manual upload
expect 0 cmp "backups/$first" <(rclone cat "s3:bucket/kv/$first")

say "the bucket alone restores the cluster"
expect 0 kvctl cluster destroy -q
rm -r backups
manual download
same "the keys" "after before during1 during2" "$(kvctl --cluster kv-fetched scan --keys-only | xargs)"
done_
