#!/usr/bin/env bash
# At most CYCLE_FILES_MAX files of a library call each other in a cycle: a reader has to understand
# those together. usage: check_cycles.sh LIBRARY
set -euo pipefail
CYCLE_FILES_MAX=8

# nm prints "LIBRARY:FILE.o:ADDRESS KIND SYMBOL"; an undefined symbol has kind U.
nm -A -g "$1" | awk -v most="$CYCLE_FILES_MAX" '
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
            if (use[2] in home) reaches[use[1], home[use[2]]]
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
        print "check_cycles: ok, the largest cycle has " largest + 0 " files"
    }'
