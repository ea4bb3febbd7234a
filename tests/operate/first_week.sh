#!/usr/bin/env bash
# shellcheck disable=SC2016,SC2154 # remote shells expand; the manual sets variables
# An operator's first week, by the commands in docs/operations/: install, use, scrape, alert, upgrade, back up, restore,
# replace a disk, salvage, replace a machine, grow from one machine.
# A host is a network namespace with a root of its own, in memory, over this machine's files; with "fresh", over a new minimal Debian.
# All of it ends with the test's namespaces. Skipped where they cannot be had.
export PATH="$PATH:/usr/sbin:/sbin"
here="$(dirname "$(realpath "$0")")"
if [ $$ != 1 ]; then
    unshare -nmpf --mount-proc sh -c 'ip link add lan type bridge && ip link add type veth' || { echo "skipped: it needs root, for its namespaces"; exit 77; }
    outer="$(mktemp -d)"
    trap 'rm -rf --one-file-system "$outer"' EXIT
    "$here/../../cmake/packaging/build.sh" "$KV_BIN/.." "$outer/debs" || exit 1
    base=/
    if [ "${1:-}" = fresh ]; then # with what the packages say that they need, as the hosts reach no mirror
        base="$outer/root"
        needs="$(for deb in "$outer"/debs/*; do dpkg-deb -f "$deb" Depends; done | sed 's/, /\n/g' | cut -d ' ' -f 1 | grep -v kv | paste -sd ,)"
        unshare -m mmdebstrap --quiet --variant=apt --include="gcc,libc6-dev,pkgconf,$needs" "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$base" || exit 1
    fi
    TMPDIR="$outer" debs="$outer/debs" base="$base" unshare -nmpf --kill-child --mount-proc bash "$0"
    exit
fi
KV_OWN_NETWORK=1 . "$here/../system/lib.sh"
. "$here/manual.sh"
trap '[ "$failures" = 0 ] || tail -n 20 "$work"/db?/root/var/log/kv*' EXIT
export no_proxy='*'
{ mount -t tmpfs tmpfs "$work" && cd "$work"; } || skip "it cannot mount file systems here"

ssh() { nsenter --net="$work/$1/net" chroot "$work/$1/root" env -i PATH=/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin sh -ec "cd /root; ${*:2}"; }
scp() { local to="${*: -1}"; cp "${@:1:$#-1}" "$work/${to/://root}"; }
kvctl() { "$work/db1/root/usr/bin/kvctl" "$@"; }

make_host() {
    local host="db$1"
    { mkdir -p "$host"/{root,upper,scratch} && touch "$host/net" && unshare --net="$host/net" true &&
        mount -t overlay -o "lowerdir=$base,upperdir=$work/$host/upper,workdir=$work/$host/scratch" overlay "$host/root" &&
        mount --rbind /dev "$host/root/dev" && mount -t proc proc "$host/root/proc"; } || skip "it cannot mount file systems here"
    ip link add "$host" up master lan type veth peer eth0 netns "$work/$host/net"
    nsenter --net="$host/net" sh -c "ip link set lo up; ip link set eth0 up; ip address add 192.0.2.$1/24 dev eth0"
    # What this machine has of kv and of mirrors is not the host's.
    ssh "$host" 'rm -rf /etc/kv /var/lib/kv /var/lib/kv-backup /etc/hosts /etc/apt/sources.list* /etc/dpkg/dpkg.cfg.d/* /var/lib/man-db/auto-update'
    scp hosts "$host:/etc/hosts"
    scp "$here/systemctl" "$host:/usr/local/bin"
}

for i in 1 2 3 4; do echo "192.0.2.$i db$i"; done >hosts
mount --bind hosts /etc/hosts || skip "it cannot mount file systems here"
ip link set lo up && ip link add lan up type bridge && ip address add 192.0.2.100/24 dev lan
for i in 1 2 3 4; do make_host $i; done
hosts="db1 db2 db3" examples="$work/db1/root/usr/share/doc/kv-client/examples"
export KV_CLUSTER="$work" KV_IDENTITY="$work/keys/user-admin.pem"

manual install
for host in $hosts; do ssh "$host" 'echo KV_LEVEL_MAX=49 >/etc/kv/level.env'; done # so that the upgrade has something to raise
manual describe
manual start
expect 0 ssh db1 test -d /etc/kv/procedures
# One node runs as kvd@ID, which the upgrade and the restore must find too.
expect 0 ssh db3 'systemctl stop kvd; mv /var/lib/kv/data /var/lib/kv/data-3
    grep -v KV_NODE /etc/kv/kvd.env >/etc/kv/kvd-3.env; rm /etc/kv/kvd.env; systemctl start kvd@3'
await 60 kvctl status

say "a program against the installed library"
scp -p keys/user-admin.pem db1:/root
expect 0 ssh db1 'cc /usr/share/doc/kv-client/examples/client_hello.c $(pkg-config --cflags --libs libkv)'
await 60 ssh db1 KV_IDENTITY=user-admin.pem ./a.out db2:7400

manual scrape
has "metrics" kv_log_sync_seconds_count "$out"
sed 's/15s/500ms/g' "$examples/prometheus.yml" >prometheus.yml
cp "$examples/alerts.yml" .
prometheus --config.file=prometheus.yml 2>prometheus.log &
holds() { promtool query instant http://127.0.0.1:9090 "$1" | grep '=>'; }

say "a counter runs through the upgrade"
mkdir newer
for deb in "$debs"/*; do
    dpkg-deb -R "$deb" unpacked
    sed -i "s/$(dpkg-deb -f "$deb" Version)/&+1/" unpacked/DEBIAN/control
    dpkg-deb -Znone -b unpacked newer >/dev/null
    rm -r unpacked
done
until [ -e upgraded ]; do kvctl incr counted --timeout 60s || echo failed; sleep 0.05; done >counts &
counter=$!
debs="$work/newer" manual upgrade
manual upgrade-finish
has "the level" "has risen from 49" "$out"
touch upgraded
wait $counter
same "each count once" "$(seq "$(wc -l <counts)")" "$(cat counts)"

say "a Lua program on the installed nodes"
expect 0 kvctl procedures load "$examples/bank.lua" --timeout 60s
expect 0 kvctl call '{bank}' bank.deposit '{"to":"ann","amount":5}' --timeout 60s
same "the result" '{"has":5}' "$out"

manual gateway
expect 0 kvctl user add ann --role reader --timeout 60s
echo 'a long password' | kvctl user password ann --timeout 60s
await 60 nsenter --net=db1/net curl -sfg -u 'ann:a long password' 'http://127.0.0.1:7380/v1/keys/{bank}ann'
ssh db1 systemctl stop kvgate

expect 0 kvctl put day thursday --timeout 60s
manual backup-key
manual backup
manual timer
expect 0 ssh db1 'kvctl backup check --backup-key /etc/kv/backup.key /var/lib/kv-backup/*'
expect 0 kvctl put day friday --timeout 60s
manual backup
expect 0 kvctl delete day --timeout 60s
file="$(printf '%s\n' backups/*.kvb | tail -n 1)" backup_key=backup.key manual restore
same "what the increment had" friday "$(kvctl get day --timeout 60s)"

say "a disk is replaced; later it is the only one left"
manual rebuild
ssh db1 'systemctl stop kvd; rm -r /var/lib/kv/data'
ssh db3 'systemctl stop kvd@3; rm -r /var/lib/kv/data-3'
manual salvage-stop
survivors=db2 manual salvage-copy
manual salvage-report
has "the report" "1 of 3 replicas left" "$out"
has "nothing is written yet" "exit code 4" "$out"
manual salvage
file=salvaged/saved.kvb manual restore
same "what the survivor had" friday "$(kvctl get day --timeout 60s)"

say "a machine dies"
await 60 holds 'sum(kv_ready) == 3'
ssh db3 systemctl stop kvd@3
await 60 holds 'ALERTS{alertname="KvNodeDown",instance="db3:7480"}'
hosts=db4 manual install
manual add-node
await 60 status_is '.nodes[3].reachable' # systemd would have waited
manual remove-node
await 60 status_is '.healthy and (.degraded | not) and [.nodes[].node] == [1, 2, 4]'

say "another cluster begins on loopback without TLS, and grows to three machines"
for host in db1 db2 db3 db4; do ssh $host 'systemctl stop kvd; rm -rf /var/lib/kv /etc/kv/*.env /etc/kv/keys/*'; done
rm -r keys
cp "$examples/cluster-1.yaml" cluster.yaml
scp cluster.yaml db1:/etc/kv
manual init
ssh db1 'echo KV_NODE=1 >/etc/kv/kvd.env; systemctl start kvd'
expect 0 ssh db1 kvctl --cluster /etc/kv put day monday --timeout 60s
manual grow-secure
manual grow
await 60 status_is '.healthy and .findings == [] and [.nodes[].security] == ["keys", "keys", "keys"]'
same "the value" monday "$(kvctl get day --timeout 60s)"
done_
