#!/usr/bin/env bash
# shellcheck disable=SC2016 # backquotes are Markdown
# The generated parts of docs/reference match the code. With --write (make reference), updates them.
# A part lies between the lines "<!-- generated: NAME -->" and "<!-- end -->", and is the output of
# the function NAME below. unit.rights checks the table of permissions.
. "$(dirname "$0")/../system/lib.sh"
root="$(realpath "$(dirname "$0")/../..")"

heading() { printf '| %s ' "$@" && echo '|' && printf '|---%.0s' "$@" && echo '|'; }

# rows HEADER MAP: the rows of a table X(NAME, number, "text").
rows() {
    printf '#include "%s"\n#define X(name, number, text) @| `name` | number | text |\n%s(X)\n' "$1" "$2" |
        cc -E -P -I"$root" -x c - | tr '@' '\n' | sed -n 's/" "//g; s/"//g; s/ *$//; /^|/p'
}
statuses() { heading status number meaning && rows client/lib/kv.h KV_STATUS_MAP | sed 's/`/`KV_/'; }
exit_codes() { heading name code meaning && rows client/format/exit_code.h KVCTL_EXIT_MAP; }

# metrics URL: what a running program exports.
metrics() {
    heading metric type labels meaning
    curl -fsS "$1/metrics" | awk '
        function flush() { if (name) print "| `" name "` | " type " | " labels " | " help " |" }
        $2 == "HELP" { flush(); name = $3; labels = ""; help = $0; sub(/^# HELP [^ ]+ /, "", help) }
        $2 == "TYPE" { type = $4 }
        # A single node has no peers, and so no samples that would show this label.
        $2 == "TYPE" && name ~ /^kv_(peer|catch_up)_/ { labels = "peer" }
        $2 == "TYPE" && name == "kv_group_suspended" { labels = "group, cause, directory" }
        $2 == "TYPE" && name ~ /^kv_procedure_/ { labels = "procedure" }
        $2 == "TYPE" && name == "kv_queue_limit" { labels = "resource" }
        !/^#/ && labels == "" {
            for (rest = $0; match(rest, /[a-z_]+="/); rest = substr(rest, RSTART + RLENGTH)) {
                label = substr(rest, RSTART, RLENGTH - 2)
                if (label != "le") labels = labels (labels == "" ? "" : ", ") label } }
        END { flush() }' | LC_ALL=C sort
}
node_metrics() { metrics "$node"; }
gateway_metrics() { metrics "$gateway"; }
bft_metrics() {
    heading metric type meaning
    printf '#include "multicast/bft/replica/replica.h"\n#define X(name, type, text) @| `name` | type | text |\n%s\n' \
        'X(ready, gauge, "1 if /readyz succeeds.") REPLICA_FIGURE_MAP(X)
        X(last_backup_timestamp_seconds, gauge, "Time of the last backup, as tend reports it; 0: none.")' | cc -E -P -D_GNU_SOURCE -I"$root" -x c - | tr '@' '\n' |
        sed -n 's/"//g; s/ *$//; s/_microseconds_/_seconds_/; s/^| `/&kv_bft_/p' | LC_ALL=C sort
}
has_all_metrics() { [[ "$(node_metrics)" == *'seconds` | histogram | command, phase'*kv_group_keys* ]]; }

start --nodes 1 --partitions 1
node="$(sed -n 's,/$,,; s/^status page: //p' "$work/out")" gateway="$(sed -n 's/^http //p' "$work/out")"
expect 0 kvctl put a 1
await 60 has_all_metrics || done_

for page in "$root"/docs/reference/{errors,metrics}.md; do
    part=""
    while IFS= read -r line; do
        [ "$line" != '<!-- end -->' ] || part=""
        [ -n "$part" ] || echo "$line"
        if [[ "$line" =~ ^'<!-- generated: '([a-z_]+) ]]; then
            part="${BASH_REMATCH[1]}"
            echo && "$part" && echo
        fi
    done <"$page" >"$work/page"
    [ "${1:-}" != --write ] || cp "$work/page" "$page"
    same "what 'make reference' would change in $page" "" "$(diff "$page" "$work/page")"
done
done_
