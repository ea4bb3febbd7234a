#!/usr/bin/env bash
# count.sh COMPILER ARGUMENT...: a compiler launcher whose objects add the instructions that they
# execute to `meter_instructions`. A call into another library has a fixed cost, and one that grows
# with its size: an instruction for 8 bytes that it may fill, copy or compare, or for 4 that it
# hashes. An instruction with the prefix `rep` counts once for each repetition.
# Only for gcc on x86-64, where the register r11 can be reserved for counting.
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
# Stack probes use r11 too. The counts leave out all hardening, whose cost bench/BUDGET.md includes.
"${command[@]}" -O2 -g0 -ffixed-r11 -fno-asynchronous-unwind-tables \
    -fno-stack-clash-protection -fno-stack-protector -U_FORTIFY_SOURCE -S -o "$object.s"
awk '
    # A call costs `fixed`, and the argument in `register` after the instructions `scaling`.
    function price(names, fixed, register, scaling,    each, i) {
        for (i = split(names, each); i > 0; i--) {
            cost[each[i] "@PLT"] = fixed
            if (register) sized[each[i] "@PLT"] = "\tmovq " register ", %r11; " scaling
        }
    }
    BEGIN {
        copied = "shrq $3, %r11"
        hashed = "shrq $2, %r11"
        price("malloc posix_memalign", 120)
        price("free", 52)
        price("__popcountdi2", 21)
        price("calloc", 150, "%rdi", "imulq %rsi, %r11; " copied)
        price("realloc", 200, "%rsi", copied)
        price("memset memcpy memmove memcmp memchr", 16, "%rdx", copied)
        price("__memset_chk __memcpy_chk __memmove_chk", 16, "%rdx", copied)
        price("memmem explicit_bzero sodium_memzero", 16, "%rsi", copied)
        price("XXH3_64bits XXH3_64bits_withSeed XXH3_64bits_withSeed_dispatch", 24, "%rsi", hashed)
        price("XXH3_64bits_update", 24, "%rdx", hashed)
        price("qsort", 50, "%rsi", "shlq $6, %r11") # its comparisons count themselves
    }
    function add(sum) { # with instructions that leave the flags alone
        print "\tmovq meter_instructions(%rip), %r11"
        print "\tleaq " sum ", %r11"
        print "\tmovq %r11, meter_instructions(%rip)"
    }
    function flush() {
        if (count) add(count "(%r11)")
        count = 0
    }
    /^[^\t#].*:$/ { flush() }
    /^\t[a-z]/ {
        count += 1 + cost[$2]
        if ($2 in sized) print sized[$2] "; addq %r11, meter_instructions(%rip)"
        if ($1 == "rep" && $2 ~ /^(stos|movs)/) add("(%r11,%rcx)")
        if ($1 ~ /^(j|call|ret|ud2|notrack)/) flush()
    }
    { print }' "$object.s" | "$("${command[@]}" -print-prog-name=as)" -o "$object" # the system's may be older
rm "$object.s"
