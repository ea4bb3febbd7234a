#!/usr/bin/env bash
# count.sh COMPILER ARGUMENT...: a compiler launcher whose objects add the instructions that they
# execute to `meter_instructions`. A call into another library counts what callgrind shows it to
# cost on average. Only for gcc on x86-64, where the register r11 can be reserved for counting.
set -euo pipefail
command=()
while (($#)); do
    case "$1" in
    -o) object="$2" && shift ;;
    -c) ;;
    *) command+=("$1") ;;
    esac
    shift
done
"${command[@]}" -O2 -g0 -ffixed-r11 -fno-asynchronous-unwind-tables -S -o "$object.s"
awk '
    BEGIN {
        split("malloc 120 calloc 250 realloc 200 free 52 memcpy 26 memmove 30 memcmp 19 memset 60 " \
              "XXH3_64bits 24 XXH3_64bits_withSeed 100 __popcountdi2 21", words)
        for (i = 1; i in words; i += 2) cost[words[i] "@PLT"] = words[i + 1]
    }
    function flush() { # with instructions that leave the flags alone
        if (count) {
            print "\tmovq meter_instructions(%rip), %r11"
            print "\tleaq " count "(%r11), %r11"
            print "\tmovq %r11, meter_instructions(%rip)"
        }
        count = 0
    }
    /^[^\t#].*:$/ { flush() }
    /^\t[a-z]/ {
        count += 1 + cost[$2]
        if ($1 ~ /^(j|call|ret|ud2|notrack)/) flush()
    }
    { print }' "$object.s" | as -o "$object"
rm "$object.s"
