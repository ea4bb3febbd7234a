# shellcheck shell=sh disable=SC2154 # kvctl sets the variables
# What `kvctl service` does at a place. It sends $service, $place, $key, $base, $units, this file, and calls of its functions, to `sh -s`.
# Each may be repeated from any point. Of a failure the operator sees the last line.
#
#   BASE/SERVICE/PLACE/key             of the service that this directory belongs to
#                      bin/DIGEST/     programs
#                      member-ID/      kvd.sh, kvcounter.sh, their logs; data/, counter/
#                      old-ID-*/       for a day, without keys
set -eu
umask 077
PATH="$PATH:/usr/sbin:/sbin"

fail() { echo "$*"; exit 1; }

if [ "$(id -u)" = 0 ]; then
    : "${base:=/var/lib/kv-services}"
    # A unit would run in the network of systemd, not in that of this place.
    [ -d /run/systemd/system ] && [ "$(readlink /proc/1/ns/net)" = "$(readlink /proc/self/ns/net)" ] || units=
else
    : "${base:=$HOME/.local/state/kv-services}"
    units=
fi
root="$base/$service/$place"
[ ! -f "$root/key" ] || [ "$(cat "$root/key")" = "$key" ] ||
    fail "$root belongs to a service of this name with a different signing key; restore its $service.service, or use another name"

reach() {
    for tool in base64 flock setsid sha256sum; do command -v $tool >/dev/null || fail "$tool is missing; install coreutils and util-linux"; done
    # shellcheck disable=SC2010,SC2143 # only whether there is any other name counts
    [ -f "$root/key" ] || [ -z "$(ls -A "$root" 2>/dev/null | grep -v '^key.new$')" ] || fail "$root contains other files; set another 'dir'"
    [ -z "$units" ] || case "$root" in *[!A-Za-z0-9/._-]*) fail "$root cannot be used in a systemd unit; set a 'dir' without special characters, or 'units: none'" ;; esac
}

# Ends the script where nothing was ever installed. Scripts take turns: one may outlive its kvctl.
enter() {
    [ -f "$root/key" ] || exit 0
    cd "$root"
    exec 9<.
    flock -w 60 9 || fail "another command is still running in $root"
}

# check_name HOST
check_name() {
    found=$(getent ahosts "$1" 2>/dev/null | cut -d ' ' -f 1)
    [ -z "$found" ] || echo "$found" | grep -qv '^127\.\|^::1$' ||
        fail "on that host $1 resolves to $(echo "$found" | head -n 1), which other hosts cannot reach; correct its /etc/hosts, or write an IP address"
}

# make_directory PATH: as mkdir -p, and each new name is durable.
make_directory() {
    [ ! -d "$1" ] || return 0
    make_directory "$(dirname "$1")"
    mkdir -p "$1"
    sync "$(dirname "$1")" 2>/dev/null || sync
}
open_directory() { (umask 022 && make_directory "$1"); }

# put FILE <BASE64
put() { rm -f "$1.new"; base64 -d >"$1.new"; sync "$1.new"; mv -T "$1.new" "$1"; sync "$(dirname "$1")"; }

# Founding retires whatever is here, so it must never meet a service that has had clients, whatever the operator's directory says.
may_found() {
    reach
    [ ! -f "$root/founded" ] || fail "$service is already bootstrapped; remove $service.service/founding"
}

# programs DIGEST: goes to their directory.
programs() {
    reach
    open_directory "$root"
    [ -f "$root/key" ] || echo "$key" | base64 | put "$root/key"
    enter
    open_directory "bin/$1/procedures"
    cd "bin/$1"
    touch .
}

# has FILE SHA256
has() { [ "$(sha256sum <"$1")" = "$2  -" ] || fail "$1 was damaged in transit"; }

try_programs() {
    chmod -R a+rx .
    find . -exec sync {} +
    said=$(./kvd --version 2>&1) || fail "kvd does not run there: $said; that host needs the same system and libraries as this one"
}

# The following work in the directory of a member; PROGRAM is kvd or kvcounter.

# member ID
member() { enter; open_directory "member-$1"; cd "member-$1"; make_directory data; }

# running_member ID: the same for one that has to be there.
running_member() {
    [ -f "$root/member-$1/kvd.sh" ] || fail "$root/member-$1 is missing; replace this replica with 'kvctl service renew'"
    member "$1"
}

# hand PATH: the file `given` moves into data/ or counter/, and gets the owner of that directory.
# It is written outside of them, because a compromised program could plant links there.
hand() { chown --reference="${1%/*}" given; mv -T given "$1"; sync "${1%/*}"; }

# Whether the replica's kvd can load the file `given`.
try_module() {
    said=$("$(cut -d ' ' -f 2 kvd.sh)" member --load ./given 2>&1 | tail -n 1)
    [ "$said" = ok ] || { rm given; fail "kvd cannot load the procedure file: $said"; }
}

# make_counter DIGEST: prints its key.
make_counter() {
    make_directory counter
    "../bin/$1/kvcounter" init counter/state "$key"
}

# command_of DIGEST PROGRAM ARGUMENT...
command_of() {
    digest=$1 program=$2
    shift 2
    { printf 'exec ../bin/%s/%s' "$digest" "$program"; printf " '%s'" "$@"; echo; } | base64 | put "$program.sh"
    chmod 644 "$program.sh"
    sync "$program.sh"
}

unit_of() { echo "kv-$service.$place.${PWD##*-}-$1.service"; }

# Two users, so that a kvd that was taken over reaches the socket of its counter and not its file.
start_unit() {
    id kv-kvd >/dev/null 2>&1 || useradd --system --user-group --shell /usr/sbin/nologin kv-kvd
    id "kv-$1" >/dev/null 2>&1 || useradd --system --gid kv-kvd --shell /usr/sbin/nologin "kv-$1"
    if [ "$1" = kvd ]; then own=data; else own=counter; fi
    chown -hR "kv-$1:kv-kvd" $own
    chmod 750 $own
    echo "$1" >"$1.unit"
    cat >"/etc/systemd/system/$(unit_of "$1")" <<UNIT
[Unit]
Description=$1 of the service $service at $place
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
User=kv-$1
Group=kv-kvd
WorkingDirectory=$PWD
ExecStart=/bin/sh $1.sh
StandardOutput=append:$PWD/$1.log
Restart=on-failure
RestartSec=2
RestartPreventExitStatus=65 78
LimitNOFILE=65536
UMask=0077
NoNewPrivileges=yes
ProtectSystem=strict
ReadWritePaths=$PWD/$own

[Install]
WantedBy=multi-user.target
UNIT
    chmod 644 "/etc/systemd/system/$(unit_of "$1")"
    systemctl daemon-reload
    systemctl enable --quiet --now "$(unit_of "$1")"
    sync "$1.unit" . "/etc/systemd/system/$(unit_of "$1")"
    find /etc/systemd/system -maxdepth 1 -type d -exec sync {} +
}

# Without a unit a program holds a lock as long as it lives, so no stranger with its old pid is ever signalled.
# shellcheck disable=SC2251 # it is the result of the function
runs() { if [ -f "$1.unit" ]; then systemctl is-active --quiet "$(unit_of "$1")"; else ! flock -n "$1.lock" true; fi; }

start() {
    # A kvd that has lost its counter would exit at its next signature.
    [ ! -f kvcounter.sh ] || runs kvcounter || ! runs kvd || stop
    for program in kvcounter kvd; do
        if [ ! -f $program.sh ] || runs $program; then
            continue
        elif [ -n "$units" ] || [ -f $program.unit ]; then
            start_unit $program
        else
            (flock 8; setsid sh $program.sh </dev/null >>$program.log 2>&1 9<&- & echo $! >$program.pid) 8>$program.lock
        fi
    done
}

stop() {
    for program in kvd kvcounter; do
        if [ -f $program.unit ]; then
            [ ! -f "/etc/systemd/system/$(unit_of $program)" ] || systemctl disable --quiet --now "$(unit_of $program)"
            rm -f "/etc/systemd/system/$(unit_of $program)" $program.unit
        elif runs $program; then
            pid=$(cat $program.pid)
            if kill "$pid"; then kill -CONT "$pid" || true; fi
            flock -w 10 $program.lock true || { kill -KILL "$pid"; flock -w 30 $program.lock true; } || fail "$program in $PWD does not exit"
        fi
    done
}

# Programs append to their logs, so one can be emptied while it is open.
rotate() {
    for log in *.log; do
        [ -z "$(find "$log" -size +16M 2>/dev/null)" ] || { cp "$log" "$log.1"; : >"$log"; }
    done
}

# [bft.md, rule 21; DP4] The outgoing replica's keys are erased.
retire() {
    stop
    rm -rf counter data/key.pem
    touch .
    mv -T "$PWD" "$(mktemp -d "$root/old-${PWD##*-}-XXXXXX")"
}

# The following work on the whole place.

# each FUNCTION
each() { enter; for directory in member-*; do [ ! -d "$directory" ] || { cd "$directory"; "$1"; cd "$root"; }; done; }

# check ID: fails with the last words of a program that has ended.
check() {
    running_member "$1"
    for program in kvcounter kvd; do
        [ ! -f $program.sh ] || runs $program || fail "$program exited: $(tail -n 1 $program.log)"
    done
}

# tidy ERA ID...: retires all up to ERA but these. One above it may be about to become a member.
retire_if_past() { [ "${PWD##*-}" -gt "$era" ] || case " $kept " in *" ${PWD##*-} "*) ;; *) retire ;; esac; }
tidy() {
    era=$1
    shift
    kept="$*"
    each retire_if_past
    [ -f founded ] || put founded </dev/null
    find . -maxdepth 1 -name 'old-*' -mmin +1440 -exec rm -rf {} +
    # shellcheck disable=SC2044 # the names are hashes
    for programs in $(find bin -mindepth 1 -maxdepth 1 -mmin +1440); do grep -qs "$programs/" member-*/kvd.sh || rm -rf "$programs"; done
}

destroy() {
    each stop
    rm -rf bin member-* old-* founded
    rm key
    rmdir "$root" "$base/$service" 2>/dev/null || true
}
