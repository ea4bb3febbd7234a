#!/usr/bin/env bash
# describe.sh PREFIX: man pages and shell completions of the programs in PREFIX/bin, made of their own help, so that the two cannot differ.
set -euo pipefail
cd "$1"

verbatim() {
    echo .nf
    sed 's/\\/\\e/g; s/-/\\-/g; s/'\''/\\(aq/g; s/^\./\\\&./'
    echo .fi
}

# page PROGRAM SUMMARY
page() {
    printf '.TH %s 1 "" "kv" "kv manual"\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n' "${1^^}" "$1" "$2"
    { "bin/$1" --help || true; } 2>&1 | verbatim
    if [ "$1" = kvctl ]; then
        echo .SH COMMANDS
        bin/kvctl help | sed -nE '/^usage:/,/^Options/s/^  ([a-z-]+( [a-z][a-z-]*)?) .*/\1/p' | while read -ra words; do
            echo ".SS ${words[*]}"
            bin/kvctl help "${words[@]}" | sed '1,2d; /^Options:/,$d' | verbatim
        done
    fi
    printf '.SH SEE ALSO\nThe manual in /usr/share/doc/kv\\-client.\n'
}

keep() {
    mkdir -p "share/${1%/*}"
    cat >"share/$1"
}

while read -r program summary; do
    page "$program" "$summary" | keep "man/man1/$program.1"
done <<END
kvd node of the kv key-value store
kvctl use and operate the kv key-value store
kvgate serve a kv cluster to Redis clients and over HTTP
kvcounter trusted counter for one replica of a Byzantine fault tolerant kv service
kvbench measure and check a kv cluster
END
bin/kvctl completion bash | keep bash-completion/completions/kvctl
bin/kvctl completion zsh | keep zsh/vendor-completions/_kvctl
bin/kvctl completion fish | keep fish/vendor_completions.d/kvctl.fish
