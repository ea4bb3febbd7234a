#!/usr/bin/env bash
# At most CYCLE_FILES_MAX files of the node call each other in a cycle: a reader has to understand
# those together. And no file calls a later layer, which includes alone do not show: base declares
# what an application may call in any layer. usage: check_cycles.sh LIBRARY
set -euo pipefail
CYCLE_FILES_MAX=4
cd "$(dirname "$0")/../.."

# Prints "FILE LAYER" for the node's files, with the layers numbered from the earliest.
layers() {
    local number=0 name file
    for name in $(sed -n 's/^    multicast\/node  *//p' docs/internals/architecture.md | tr -d '<'); do
        for file in "multicast/node/$name"/*.c; do echo "${file##*/} $number"; done
        number=$((number + 1))
    done
}

# nm prints "LIBRARY:FILE.o:ADDRESS KIND SYMBOL"; an undefined symbol has kind U.
nm -A -g "$1" | awk -v most="$CYCLE_FILES_MAX" '
    NR == FNR { layer[$1] = $2; next }
    {
        parts = split($1, place, ":")
        file = place[parts - 1]
        sub(/\.o$/, "", file)
        files[file]
        if ($2 == "U") uses[file, $3]; else home[$3] = file
    }
    END {
        for (pair in uses) {
            split(pair, use, SUBSEP)
            if (!(use[2] in home)) continue
            reaches[use[1], home[use[2]]]
            if (!(use[1] in layer) || layer[use[1]] < layer[home[use[2]]]) {
                print "check_cycles: " use[1] " calls " use[2] " of a later layer"
                failed = 1
            }
        }
        for (via in files) for (from in files) if ((from, via) in reaches)
            for (to in files) if ((via, to) in reaches) reaches[from, to]
        for (file in files) {
            size = 0
            names = ""
            for (other in files) if ((file, other) in reaches && (other, file) in reaches) {
                size++
                names = names " " other
            }
            if (size > largest) { largest = size; cycle = names }
        }
        if (largest > most) {
            print "check_cycles: " largest " files call each other, and " most " may:" cycle
            exit 1
        }
        if (failed) exit 1
        print "check_cycles: ok, the largest cycle has " largest + 0 " files"
    }' <(layers) -
