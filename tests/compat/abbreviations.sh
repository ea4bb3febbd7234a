#!/usr/bin/env bash
# Every abbreviation of an option that a released program took keeps its meaning: no later option
# makes it ambiguous, or has it as its name. To mend a failure, add it to the program's abbreviations.
. "$(dirname "$0")/../system/lib.sh"

kvd_1="config node dir dev listen partitions log-mib-max state-gib-max checkpoint-mib checkpoint-seconds scrub-seconds
reserve-mib segment-mib workers clock trace unsafe-no-sync failpoints version help"
kvd_2="$kvd_1 join transport identity security monitor log-format log-level slow-ms procedures procedures-seconds procedures-check"
kvctl_1="output quiet verbose help version endpoints cluster timeout encoding literal stale raw limit prefix watch interval from
count policy on least-loaded to ttl session shared no-wait token dry-run dir nodes partitions replicas name kvd"
kvctl_2="$kvctl_1 identity after strict yes slow every keep since keys looks wait role password days secure receipt anyway unit"
kvgate_2="redis http zeromq cluster endpoints timeout identity anonymous tls-cert tls-key allow-origin addresses help version"

# abbreviations NAME...: the proper prefixes that exactly one of the names has.
abbreviations() {
    printf '%s\n' "$@" | awk '{ name[$0]; for (n = 1; n < length($0); n++) fits[substr($0, 1, n)]++ }
        END { for (word in fits) if (fits[word] == 1 && !(word in name)) print word }'
}

# Each ends before it does anything.
try_kvd() { kvd "--$1=x" --help; }
try_kvgate() { kvgate "--$1=x" --help; }
try_kvctl() { kvctl --help "--$1"; }

# check PROGRAM TODAY NAMES: TODAY is a text with all of today's options.
check() {
    local names word
    read -r -d '' -a names <<<"$3"
    for word in $(abbreviations "${names[@]}"); do
        same "$1 --$word" "" "$("try_$1" "$word" 2>&1 >/dev/null | grep -E 'ambiguous|unknown option|unrecognized')"
        same "an option of $1 named --$word" "" "$(grep -oE -e "--$word([^a-z-]|$)" <<<"$2")"
    done
}

for names in "$kvd_1" "$kvd_2"; do check kvd "$(kvd --help)" "$names"; done
for names in "$kvctl_1" "$kvctl_2"; do check kvctl "$(kvctl completion bash)" "$names"; done
check kvgate "$(kvgate --help)" "$kvgate_2"
done_
