#!/usr/bin/env bash
# The manual's recipes work in a shell that names a live cluster with TLS, and change only their subject.
# shellcheck disable=SC2317 # the recipes and the trap call the functions
unit="$(realpath "$(dirname "$0")/../../cmake/packaging/debian/kv-backup.service")"
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
# shellcheck source=tests/operate/manual.sh
. "$(dirname "$0")/../operate/manual.sh"
export KVD_OPTIONS="--segment-mib 1"
destroy_all() {
    for file in "$work"/kv-*/cluster.yaml; do
        [ ! -f "$file" ] || kvctl cluster destroy -q --dir "${file%/*}"
    done
}
trap 'destroy_all; finish' EXIT
PATH="$(realpath "$KV_BIN"):$PATH"
cd "$work" || exit 1
rows() { kvctl scan --timeout 60s | xargs; }

start --secure --nodes 1 --zones eu
export KV_IDENTITY="$KV_CLUSTER/keys/user-admin.pem"
await 60 status_is '.level == .nodes[0].level_max'
expect 0 kvctl mput account:a 1 acme/a 1 other 1
expect 0 kvctl backup monday.kvb
manual backup-key
manual backup
between="$(date -u +%FT%T.%6NZ)"
expect 0 kvctl mput account:a 2 acme/a 2 other 2
manual backup

manual restore-copy
has "the copy" account:a "$out"
moment="$between" manual restore-time
same "the live keys" "account:a 1 acme/a 2 other 2" "$(rows)"
manual mirror-tenant
same "the live keys" "account:a 1 acme/a 1 other 2" "$(rows)"

preferred="$(kvctl leader prefer)"
# The doctor's findings depend on the machine.
kvctl() { command kvctl "$@" || { local code=$?; [ "$1 $code" = "doctor 10" ] || return "$code"; }; }
manual zones
unset -f kvctl
same "the live preference" "$preferred" "$(kvctl leader prefer)"
same "clusters that are left" "" "$(compgen -G 'kv-*/cluster.yaml')"

manual secure-start
manual secure-user
same "the live keys" "account:a 1 acme/a 1 other 2 shop/1 tea" "$(rows)"

# The directory "host" stands in for the host's /etc/kv. The machine may have neither rclone nor the user kv.
ssh() {
    local line="${2/ -o kv/}"
    sh -c "systemctl() { :; }; ${line//\/etc\/kv/host}"
}
mkdir -p host
printf KV_KEEP=48 >host/client.env
manual timer
manual timer
same "the host's settings" "KV_KEEP=48 KV_IDENTITY=host/keys/node-1.pem KV_BACKUP_OPTIONS=--backup-key=host/backup.key" \
    "$(xargs <host/client.env)"

rclone() { printf 'Configuration file is stored at:\n%s\n' "$work/own.conf"; }
echo '[s3]' >own.conf
mv host/client.env keyed.env && echo KV_KEEP=48 >host/client.env
has "the refusal" "has no key" "$(eval "$(manual_block run timer-upload)" 2>&1)"
same "the settings of a timer without a key" KV_KEEP=48 "$(cat host/client.env)"
mv keyed.env host/client.env
manual timer-upload
same "the timer's settings of rclone" "[s3] 600" "$(cat host/rclone.conf) $(stat -c %a host/rclone.conf)"
# The unit's own command, with the host's settings, makes a backup that needs the key.
timer="$(sed -n 's,^ExecStart=/usr/bin/,,p' "$unit")"
expect 0 sh -c "$(grep '^KV_KEEP\|^KV_BACKUP' host/client.env | sed s,/etc/kv,host,); ${timer/\/var\/lib/host}"
expect 0 kvctl backup check --backup-key backup.key host/kv-backup/*.kvb
expect 1 kvctl backup check host/kv-backup/*.kvb
# shellcheck disable=SC2016 # That shell expands them.
has "the host's settings" "48 /etc/kv/rclone.conf rclone copy /var/lib/kv-backup s3:bucket/kv --include '*.kvb'" \
    "$(sh -c '. host/client.env && echo "$KV_KEEP $RCLONE_CONFIG $KV_UPLOAD"')"
done_
