#!/usr/bin/env bash
# The includes of the source follow the dependency order in docs/internals/architecture.md, that page describes
# the first two levels of source folders, and no source folder has more than 50 files or declares a test.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
page=docs/internals/architecture.md
status=0
complain() { echo "check_layers: $*"; status=1; }
mapfile -t files < <(project_files '*.c' '*.h' | grep -vE '^(tests|docs)/')

while read -r folder; do
    count="$(find "$folder" -maxdepth 1 -type f | wc -l)"
    [ "$count" -le 50 ] || complain "$folder has $count files; a folder has at most 50"
    folder="$(cut -d / -f 1,2 <<<"$folder")"
    grep -qF "| \`$folder\` |" "$page" || complain "$page does not describe $folder"
done < <(dirname "${files[@]}" | sort -u)

awk -v page="$page" '
    # The folder of the order that a path lies in.
    function unit_of(path) {
        if (path == "multicast/multicast.h") return "multicast/api"
        while (sub(/\/[^\/]*$/, "", path)) if (path in row || path in layer) return path
        return ""
    }
    function interface_of(folder,    name) {
        name = folder
        sub(/.*\//, "", name)
        return folder "/node_" name ".h"
    }
    # A layer sees all of base, and only one header of any other earlier layer.
    function may_use_in_node(from, to, header) {
        return layer[to] < layer[from] && (to ~ /\/base$/ || header == interface_of(to))
    }
    function may_use(from, to, header) {
        if (header ~ /^tests\//) return from == "bench/micro" && header ~ /^tests\/support\//
        if (from == "" || to == "") return 0
        # No header of a layer may pass its state on to later layers.
        if (from in layer && from !~ /\/base$/ && FILENAME ~ /\.h$/ && header ~ from "/[a-z]*_internal") return 0
        if (from == to) return 1
        if (from in layer && to in layer) return may_use_in_node(from, to, header)
        if (header ~ /_internal\.h$/ && from != "oracle/kvd/offline" && from != "bench/micro") return 0
        if (from in layer) from = "multicast/node"
        if (to in layer) to = "multicast/node"
        if (from ~ /^(client|multicast\/bft)/ && to ~ /^(multicast\/(node|raft|order)|oracle)/) return 0
        return row[to] == row[from] ? rank[to] < rank[from] : row[to] < row[from] && !is_program[to]
    }
    FILENAME == page {
        if (/^<!-- (libraries|programs|layers) -->$/) kind = $2
        else if (/^[^ ]/) kind = ""
        else if (kind == "layers") {
            for (i = 2; i <= NF; i += 2) layer[$i == "." ? $1 : $1 "/" $i] = i
        } else if (kind != "" && NF > 1) {
            rows++
            ranks = 0
            for (i = 2; i <= NF; i++) {
                if ($i == "<") { ranks++; continue }
                unit = $1 "/" $i
                sub(/(,|\/\.)$/, "", unit)
                row[unit] = rows; rank[unit] = ranks; is_program[unit] = kind == "programs"
            }
        }
        next
    }
    /^#include "[a-z]+\// {
        split($0, parts, "\"")
        if (!may_use(unit_of(FILENAME), unit_of(parts[2]), parts[2])) {
            print "check_layers: " FILENAME ":" FNR " includes " parts[2] ", which " page " does not allow"
            failed = 1
        }
    }
    END { exit failed }' "$page" "${files[@]}" || status=1

# forbid FOLDERS PATTERN WHY: no code in these folders matches; comments may.
forbid() {
    local file
    while read -r file; do
        if perl -0777 -pe 's{/\*.*?\*/}{}gs' "$file" | grep -qE "$2"; then complain "$file $3"; fi
    done < <(printf '%s\n' "${files[@]}" | grep -E "^($1)/")
}
forbid client/format '\bkv_(client|submit|execute|cursor|reader|snapshot|tx|watch\b|watch_(open|next|positions))' \
    "uses a client; that belongs in client/request"
forbid 'client/gate/(http|zeromq)' '\b(kv_op|kv_step|kv_step_of|kv_submit\w*|kv_execute|KV_(OP|STEP|GUARD)_\w+)\b' \
    "builds an operation; that belongs in client/request"

# Only the state machines know the feature levels below the base, and only by name.
forbid 'bench|client|multicast|oracle/kvd|partition/(backup|bft|command|placement|store)' 'REPLAY_LEVEL_|old_logs\.h' \
    "depends on an old feature level; only the replay of stored entries may"
forbid 'bench|client' '\bWIRE_LEVEL_FIRST\b' "has a branch for the first feature level"
forbid 'bench|client|multicast|oracle|partition' '(_level\([^()]*\)|\blevel)\.number *[<>=!]=? *[1-9]|(client|status|node)_level\([^()]*\) *[<>=!]=? *[1-9]|context\.level *[<>=!]=? *[1-9]' \
    "compares the feature level with a number; name it in multicast/wire/level.h"

# only_in FILE PATTERN: one file has this rule for all of kvctl's commands.
only_in() {
    local file
    while read -r file; do
        [ "$file" = "$1" ] || complain "$file has $2; that belongs in $1"
    done < <(grep -lE "$2" "${files[@]}")
}
only_in client/kvctl/cli/confirm.c 'y/N'
only_in client/kvctl/cli/fence.h '"KV_LOCK_TOKEN'
only_in client/kvctl/cli/fence.c 'getenv\(KVCTL_TOKEN_VARIABLE'

while read -r file; do
    complain "$file spells out the name of a status note; take it from multicast/base/note.h"
done < <(grep -lE '(node_note|elastic_note)\([^"()]*, "[a-z]' "${files[@]}")

while read -r file; do
    complain "$file declares a test; declare it under tests/"
done < <(project_files CMakeLists.txt | grep -v '^tests/' | xargs grep -lE '(kv_(test|fuzzer|script)|add_test)\(')

[ "$status" = 0 ] && echo "check_layers: ok"
exit "$status"
