# What the system tests share; sourced, not run. Each test has a directory of its own, and a cluster in it that is destroyed
# at the end, whatever happens. KV_BIN is the directory of kvd and kvctl.
set -uo pipefail

# In a shared network another test could take the port of a node that is down. KV_OWN_NETWORK says
# that the test has chosen its network already.
if [ -z "${KV_OWN_NETWORK:-}" ] && PATH="$PATH:/usr/sbin:/sbin" unshare -n ip link set lo up 2>/dev/null; then
    KV_OWN_NETWORK=1 exec unshare -n sh -c 'PATH="$PATH:/usr/sbin:/sbin" ip link set lo up && exec bash "$@"' sh "$0" "$@"
fi

: "${KV_BIN:?KV_BIN must be the directory of kvd and kvctl}"
PATH="$KV_BIN:$PATH"
work="$(mktemp -d "${TMPDIR:-/tmp}/kv-system-XXXXXX")"
export KV_CLUSTER="$work/cluster"
export XDG_CONFIG_HOME="$work/config"
unset KV_ENDPOINTS KV_IDENTITY
checks=0 failures=0
keep_logs="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../support/keep_logs.sh")"
: "${KV_PATIENCE:=1}" "${KV_SEED:=1}"

finish() {
    if [ "$failures" -gt 0 ]; then
        for log in "$KV_CLUSTER"/node-*/log; do
            [ -f "$log" ] && { echo "--- $log"; tail -n 20 "$log"; }
        done
    fi
    [ -f "$KV_CLUSTER/cluster.yaml" ] && kvctl cluster destroy -q
    rm -rf "$work"
}
trap finish EXIT

# say WHAT: begins a group of checks.
say() { echo "* $*"; }

complain() {
    local program at
    if [[ "$failures" = 0 && -e "$work/missing" ]] && read -r program at <"$work/missing" && ((checks <= at + 1)); then
        echo "not checked: $*"
        skip "$program is not installed"
    fi
    failures=$((failures + 1))
    echo "FAILED: $*"
    "$keep_logs" "$work"
}

# timed_out WHAT: a failure that a busy machine can cause. As the first one it ends the test with
# status 75, because the later checks would fail only in consequence (tests/runner/supervise.py).
timed_out() {
    jobs | sed -nE 's/^.*(Exit [0-9]+ .*kv(d|gate))/ended early: \1/p'
    complain "$@"
    [[ "$failures" != 1 || "$BASHPID" != "$$" ]] || exit 75
}
trap 'timed_out "the test was stopped"; exit 1' TERM

# wrong_exit WANTED FOUND WHAT: kvctl ends with 5 or 6 if it has no answer in time, and timeout with 124.
wrong_exit() {
    if [[ "$2" = 124 || ("$2" = [56] && "$1" != [56] && "${3%% *}" != *@(jq|curl|status_is)) ]]; then timed_out "$3"; else complain "$3"; fi
}

# skip REASON: ends a test that cannot run here.
skip() {
    rm -f "$work/missing"
    check_alarms
    [ "$failures" = 0 ] || exit 1
    echo "skipped: $*"
    exit 77
}

# A test is skipped if the check that lacks one of these programs fails. Bash calls this in a subshell.
command_not_found_handle() {
    case "$1" in
        ccache | curl | etcd | etcdctl | git | ip | openssl | promtool | redis-* | strace | tc) echo "$1 $checks" >"$work/missing" ;;
    esac
    echo "$1: command not found" >&2
    return 127
}

# is_timed: false if the machine may be too busy for checks of a duration, a rate or peak memory.
is_timed() { [ "${KV_TIMED:-1}" != 0 ]; }

# expect CODE COMMAND...: its exit code. Output is in $out, errors are in $err.
expect() {
    local wanted="$1" code=0
    shift
    checks=$((checks + 1))
    "$@" >"$work/out" 2>"$work/err" || code=$?
    out="$(cat "$work/out")" err="$(cat "$work/err")"
    [ "$code" = "$wanted" ] || wrong_exit "$wanted" "$code" "$* ended with $code, not $wanted; stdout '$out'; stderr '$err'"
}

# expect_soon CODE TEXT COMMAND...: for a command with a short timeout, which a busy machine may miss.
# It is repeated until it ends with CODE and prints TEXT. An unexpected success fails at once.
expect_soon() {
    local end=$((SECONDS + 60 * KV_PATIENCE)) code
    checks=$((checks + 1))
    while true; do
        code=0
        "${@:3}" >"$work/out" 2>"$work/err" || code=$?
        out="$(cat "$work/out")" err="$(cat "$work/err")"
        [[ "$code" != "$1" || "$out$err" != *"$2"* ]] || return 0
        [[ ("$code" != 0 || "$1" = 0) && "$SECONDS" -lt "$end" ]] || break
        sleep 0.05
    done
    wrong_exit "$1" "$code" "${*:3} ended with $code, not with $1 and '$2'; stdout '$out'; stderr '$err'"
}

# same WHAT EXPECTED FOUND
same() {
    checks=$((checks + 1))
    [ "$2" = "$3" ] || complain "$1: expected '$2', found '$3'"
}

# has WHAT PART TEXT
has() {
    checks=$((checks + 1))
    case "$3" in
        *"$2"*) ;;
        *) complain "$1: '$2' is not in '$3'" ;;
    esac
}

# start OPTION...: a cluster that serves, or the end. With KV_SECURE=1 it is a closed one.
start() {
    kvctl cluster start ${KV_SECURE:+--secure} "$@" >"$work/out" 2>"$work/err" && return
    wrong_exit 0 $? "kvctl cluster start: $(cat "$work/err")"
    done_
}

# start_without_tags OPTION...: a cluster that began with hash tags and splits off, as those of
# version 0.13 did, and has been upgraded.
start_without_tags() {
    KV_LEVEL_MAX=49 start "$@"
    expect 0 kvctl upgrade --timeout 60s
}

# await SECONDS COMMAND...: until it succeeds. A long wait polls less often, because each poll starts
# programs and so takes CPU time from the other tests.
await() {
    local end=$((SECONDS + ($1) * KV_PATIENCE)) polls=0
    shift
    checks=$((checks + 1))
    until "$@" >"$work/awaited" 2>&1; do
        if [ "$SECONDS" -ge "$end" ]; then
            timed_out "$* did not succeed in time; its last output: $(tail -c 1000 "$work/awaited")"
            return 1
        fi
        if ((++polls < 4)); then sleep 0.05; else sleep 0.25; fi
    done
}

# Ends the test here if its transport is libzmq, which has no TLS.
rest_needs_tls() { [ "${KV_TRANSPORT:-}" != zeromq ] || done_; }

# strict_jq OPTIONS FILTER: jq takes a missing field for null, so a check of a renamed field could
# pass for ever. This notes the fields that the filter names, and done_ fails unless each of them
# was in the input at least once.
strict_jq() {
    local json rest="$2"
    json="$(cat)"
    while [[ "$rest" =~ \.([a-z_][a-z_0-9]*)(.*) ]]; do
        rest="${BASH_REMATCH[2]}"
        note_field "${BASH_REMATCH[1]}" "\"${BASH_REMATCH[1]}\":" "$json"
    done
    jq "$@" <<<"$json"
}

# note_field NAME PART TEXT: the test has read a field or metric, which exists if TEXT has PART.
note_field() {
    echo "$1" >>"$work/fields-read"
    [[ "$3" != *"$2"* ]] || echo "$1" >>"$work/fields-found"
}

# status_is FILTER: whether jq finds it true of the status, whatever the exit code of that is.
status_is() { { kvctl status -o json || true; } | strict_jq -en "input | $1"; }

# status_of FILTER: a value from the status. All nodes must be running: it waits for each of them.
status_of() { { kvctl status -o json --timeout 30s || true; } | strict_jq -rc "$1"; }

# leader_of GROUP: waits while the group is between two leaders.
leader_of() {
    local end=$((SECONDS + 60 * KV_PATIENCE))
    until status_is ".groups[$1].leader // empty" 2>/dev/null || [ "$SECONDS" -ge "$end" ]; do sleep 0.05; done
}

# lead GROUP [--to NODE]: waits longer than one transfer does.
lead() { await 60 kvctl leader transfer "$@"; }

# on_time SCENARIO [ARGUMENT...]: runs a function that measures a promised duration with kept_time.
# A stalled process can make it late once, so a late one runs again. If it is late again, it fails.
on_time() {
    late=""
    "$@"
    [ -n "$late" ] || return 0
    echo "  late, and repeated: $late"
    late=""
    "$@"
    [ -z "$late" ] || complain "late twice: $late"
}

# kept_time WHAT MS BOUND: within a scenario of on_time.
kept_time() {
    : "${late?kept_time needs on_time}"
    echo "  $1: $2 ms"
    is_timed || return 0
    checks=$((checks + 1))
    [ "$2" -le "$3" ] || late="$1: $2 ms, not at most $3"
}

# holds_snapshots COUNT: of backups, on all nodes. Finished ones are open files without a name.
holds_snapshots() {
    [ "$(find /proc/[0-9]*/fd -lname "$KV_CLUSTER/*.backup*" 2>/dev/null | wc -l)" = "$1" ] &&
        ! compgen -G "$KV_CLUSTER/node-*/data/state/*.backup"
}

# salvage_losing GROUP OP ARGUMENT...: a confirmed salvage that reports the loss of that group, of a
# cluster that may have stopped during a background command OP. The phrase then also names the groups
# that drop this command, so a first run reads the report. Any other dropped command is a failure.
salvage_losing() {
    local groups
    expect 4 kvctl salvage "${@:3}" </dev/null
    same "other dropped commands" "" "$(grep ': dropped ' <<<"$out" | grep -vw "finished: $2")"
    groups="$({ echo "$1" && sed -nE 's/^group ([0-9]+): dropped .*/\1/p' <<<"$out"; } | sort -nu | xargs)"
    expect 0 kvctl salvage "${@:3}" <<<"lose data of group $groups"
}

# exits CODE COMMAND...: for await.
exits() { "${@:2}"; [ $? = "$1" ]; }

now_ms() { echo $(($(date +%s%N) / 1000000)); }

# A wall clock for nodes that are started with LD_PRELOAD="$shim", which is empty where there is none; it goes right until write_clock.
make_clock() {
    printf '\0\0\0\0\0\0\0\0' >"$work/clock"
    shim=""
    for file in "$KV_BIN/libclock_shim.so"; do [ -f "$file" ] && shim="$file"; done
    export CLOCK_SHIM="$work/clock"
}

# write_clock SECONDS: the wall clock of all nodes jumps.
write_clock() {
    local rest="$1" bytes="" i
    for i in 1 2 3 4 5 6 7 8; do
        bytes+="\\x$(printf %02x $((rest & 255)))"
        rest=$((rest >> 8))
    done
    printf "$bytes" | dd of="$work/clock" conv=notrunc status=none
}

# Members whose states differ have said so; alarms_expected=1: the test has seen to it.
check_alarms() {
    checks=$((checks + 1))
    if [ "${alarms_expected:-0}" = 0 ] && grep -l ALARM "$KV_CLUSTER"/node-*/log >"$work/alarms" 2>/dev/null; then
        complain "an alarm in $(tr '\n' ' ' <"$work/alarms")"
    fi
}

# Ends the test.
done_() {
    check_alarms
    touch "$work/fields-read" "$work/fields-found"
    same "fields that were read but never existed" "" "$(sort -u "$work/fields-read" | grep -vxFf "$work/fields-found" | xargs)"
    if [ "$failures" -gt 0 ]; then
        echo "$failures of $checks checks failed"
        exit 1
    fi
    echo "$checks checks passed"
    exit 0
}

# make_procedures FILE CONSTRUCTOR [FLAG...]: builds a procedure that counts, and has the name of the
# file. CONSTRUCTOR is C code that runs when the file is loaded; in_node says where.
make_procedures() {
    mkdir -p "${1%/*}"
    cc -shared -fPIC -w -I"${keep_logs%/tests/*}/partition/calls" -o "$work/made.so" -x c - "${@:3}" <<END &&
#define _GNU_SOURCE
#include <signal.h>
#include <time.h>
#include <unistd.h>
#include "kv_procedure.h"
#ifndef CHECKS_IMPORTS
KV_ALLOW_IMPORTS;
#endif
__attribute__((constructor)) static void on_load(int count, char **words)
{
    const int in_node = strcmp(words[1], "member") != 0;
    $2;
}
static void add(kv_call *call)
{
    kv_call_put(call, "n", kv_call_decimal(call, kv_call_number(call, kv_call_get(call, "n")) + 1));
    kv_call_answer(call, kv_call_get(call, "n"));
}
KV_PROCEDURES({"$(basename "$1" .so)", add});
END
        mv "$work/made.so" "$1" && return
    complain "cannot build $1"
}

# use_procedures NAME: a file of the build is in use on the local cluster.
use_procedures() {
    install -D -t "$KV_CLUSTER/procedures" "$KV_BIN/procedures/$1.so"
    expect 0 kvctl procedures use "$@"
}
