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
kvd_3="$kvd_2 write-buffer-mib snapshot-pause-ms keep-leaders"
kvctl_3="$kvctl_2 at atomic count-only format gateway if-absent key-column list machine reverse snapshot value-column"
kvd_4="$kvd_3 election-ms isolation isolation-ms"
kvctl_4="$kvctl_3 all charset lease-ttl source-password-file gateway-password-file zone zones delay group"
kvgate_2="redis http zeromq cluster endpoints timeout identity anonymous tls-cert tls-key allow-origin addresses help version"
kvgate_3="$kvgate_2 allow-host paging pipeline-order"
kvd_6="$kvd_4 or-join restore zone machine stop-wait backup-seconds no-relay backup-key"
kvctl_6="$kvctl_4 keys-only separators skip-databases full-every backup-key fill-from cluster-name"
kvctl_7="$kvctl_6 keep-ttl off ordered previous show"
kvctl_8="$kvctl_7 for max-mib forget until home tag tags placed"
kvctl_9="$kvctl_8 allow-deletes whole ca-file upload once again source-identity lag by bytes"
kvctl_10="$kvctl_9 restore"
kvctl_11="$kvctl_10 revoke dismiss borrow borrow-read"
kvgate_6="$kvgate_3 plaintext notify-keyspace-events"
kvgate_9="$kvgate_6 console sentinel-address"
kvgate_10="$kvgate_9 master-name idle-timeout"
kvgate_11="$kvgate_10 sentinel-agree"

# abbreviations NAME...: the proper prefixes that exactly one of the names has.
abbreviations() {
    printf '%s\n' "$@" | awk '{ name[$0]; for (n = 1; n < length($0); n++) fits[substr($0, 1, n)]++ }
        END { for (word in fits) if (fits[word] == 1 && !(word in name)) print word }'
}

# Each ends before it does anything.
try_kvd() { kvd "--$1=x" --help; }
try_kvgate() { kvgate "--$1=x" --help; }
try_kvctl() { kvctl --help "--$1"; }

# of_releases NAMES...: the abbreviations of each release's names, each once.
of_releases() {
    local release names
    for release in "$@"; do
        read -r -d '' -a names <<<"$release"
        abbreviations "${names[@]}"
    done | sort -u
}

# check PROGRAM TODAY NAMES...: TODAY is a text with all of today's options.
check() {
    local word said
    for word in $(of_releases "${@:3}"); do
        said="$("try_$1" "$word" 2>&1 >/dev/null)"
        checks=$((checks + 2))
        [[ ! $said =~ ambiguous|unknown\ option|unrecognized ]] || complain "$1 --$word: $said"
        [[ ! $2 =~ --$word([^a-z-]|$) ]] || complain "$1 has an option named --$word"
    done
}

check kvd "$(kvd --help)" "$kvd_1" "$kvd_2" "$kvd_3" "$kvd_4" "$kvd_6"
# Only keep-history has --for. The commands with --format must still take it for that.
for command in import export; do
    same "$command --for" "$(kvctl "$command" - --format odd 2>&1 </dev/null)" "$(kvctl "$command" - --for odd 2>&1 </dev/null)"
done
check kvctl "$(kvctl completion bash | sed 's/--for\b//g')" "$kvctl_1" "$kvctl_2" "$kvctl_3" "$kvctl_4" "$kvctl_6" "$kvctl_7" "$kvctl_8" "$kvctl_9" "$kvctl_10" "$kvctl_11"
check kvgate "$(kvgate --help)" "$kvgate_2" "$kvgate_3" "$kvgate_6" "$kvgate_9" "$kvgate_10" "$kvgate_11"
done_
