# shellcheck shell=bash disable=SC2034,SC2154 # The script sets $program, and exits with $missed.
missed=0

# measure FIELD OPTION...
measure() {
    "$program" warm=100 ms=200 "${@:2}" | awk -v field="$1" '
        { for (i = 1; i < NF; i += 2) of[$i] = $(i + 1) }
        END { if (of["failed"] != 0) { print "commands have failed: " $0 >"/dev/stderr"; exit 1 } print of[field] }'
}

# expect WHAT EXPRESSION BOUND
expect() {
    awk "BEGIN { value = $2; printf \"%s: %.2f (must be $3)\\n\", \"$1\", value; exit !(value $3) }" || missed=1
}
