#!/usr/bin/env bash
# Through a real ssh to root, members get units that systemd accepts, and users of which only the counter's reaches its key.
# systemctl is a stand-in that runs a unit's command as its user. Needs root and an sshd ($SSHD); all of it ends with the test's namespaces.
export PATH="$PATH:/usr/sbin:/sbin"
sshd="${SSHD:-/usr/sbin/sshd}"
if [ $$ != 1 ]; then
    { [ -x "$sshd" ] && command -v systemd-analyze >/dev/null && unshare -nmpf --mount-proc true; } || { echo "skipped: it needs root, sshd and systemd"; exit 77; }
    exec unshare -nmpf --kill-child --mount-proc bash "$0"
fi
KV_OWN_NETWORK=1 . "$(dirname "$0")/../system/lib.sh"
for directory in /run /var/lib /var/log; do mount -t tmpfs -o mode=755 none $directory || skip "it cannot mount file systems here"; done
mkdir -p /run/{etc,scratch,sshd,systemd/system}
{ mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/scratch none /etc && cd "$work"; } || skip "it cannot mount file systems here"
ip link set lo up

cat >systemctl <<'END'
#!/bin/bash
unit=${*: -1}
field() { sed -n "s/^$1=//p" "/etc/systemd/system/$unit"; }
case $1 in
is-active) ! flock -n "/run/$unit" true ;;
disable) kill "$(cat "/run/$unit")"; flock "/run/$unit" true ;;
enable)
    exec 8>"/run/$unit" 9<&- && flock 8 && cd "$(field WorkingDirectory)"
    setsid setpriv --reuid "$(field User)" --regid "$(field Group)" --clear-groups $(field ExecStart) &>>"$(field StandardOutput | cut -d: -f2)" &
    echo $! >&8 ;;
esac
END
chmod +x systemctl
mount --bind systemctl "$(command -v systemctl)" || skip "it cannot mount file systems here"

id sshd &>/dev/null || useradd --system sshd
for key in host user; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "127.0.0.1 $(cat host.pub)" >known
"$sshd" -f /dev/null -h "$work/host" -o ListenAddress=127.0.0.1 -o StrictModes=no -o AuthorizedKeysFile="$work/user.pub"
run="ssh -F /dev/null -i $work/user -o IdentitiesOnly=yes -o BatchMode=yes -o UserKnownHostsFile=$work/known root@127.0.0.1"
# shellcheck disable=SC2086 # words are wanted
await 60 $run true

for kind in process crash; do
    say "kind $kind"
    printf '%s\n' "service: vault" "kind: $kind" "faults: 1" "security: keys" "places:" >vault.yaml
    for i in 1 2 3; do echo "  - {name: p$i, address: 127.0.0.$i, zone: z$i, run: $run}" >>vault.yaml; done
    expect 0 kvctl service deploy vault.yaml
    expect 0 kvctl --cluster vault.kvs --timeout 60s put a 1
    kvctl service tend vault.yaml --unit >tend.service
    expect 0 systemd-analyze verify /etc/systemd/system/kv-vault.* ./tend.service
    if [ $kind = process ]; then
        state=/var/lib/kv-services/vault/p1/member-1/counter/state
        expect 0 setpriv --reuid kv-kvcounter --regid kv-kvd --clear-groups test -r $state
        expect 1 setpriv --reuid kv-kvd --regid kv-kvd --clear-groups test -r $state -o -w $state -o -w "${state%/*}"
    fi
    expect 0 kvctl service renew vault.yaml p1
    expect 0 kvctl service stop vault.yaml
    expect 0 kvctl service deploy vault.yaml
    expect 0 kvctl --cluster vault.kvs --timeout 60s get a
    expect 0 kvctl service destroy vault.yaml --yes
    same "what is left" "" "$(ls /var/lib/kv-services; find /etc/systemd/system -name 'kv-vault*')"
done
done_
