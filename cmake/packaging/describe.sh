#!/usr/bin/env bash
# describe.sh BIN STAGE PREFIX: fills the directory STAGE with the man pages, completions, manual and
# systemd units of an installation under PREFIX. Man pages and completions come from the programs in
# BIN, so they cannot differ from the help.
set -euo pipefail
here="$(dirname "$(realpath "$0")")" bin="$(realpath "$1")" prefix="${3%/}"
manual=share/doc/kv-client
cd "$2"

verbatim() {
    echo .nf
    sed 's/\\/\\e/g; s/-/\\-/g; s/'\''/\\(aq/g; s/^\./\\\&./'
    echo .fi
}

# page PROGRAM SUMMARY
page() {
    printf '.TH %s 1 "" "kv" "kv manual"\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n' "${1^^}" "$1" "$2"
    local help=(--help)
    [ "$1" != kvctl ] || help+=(--all)
    { "$bin/$1" "${help[@]}" || true; } 2>&1 | verbatim
    if [ "$1" = kvctl ]; then
        echo .SH COMMANDS
        "$bin/kvctl" help --all | sed -nE '/^usage:/,/^Options/s/^  ([a-z-]+( [a-z][a-z-]*)?) .*/\1/p' | while read -ra words; do
            echo ".SS ${words[*]}"
            "$bin/kvctl" help "${words[@]}" | sed '1,2d; /^Options:/,$d' | verbatim
        done
    fi
    echo .SH SEE ALSO
    printf 'The manual, which messages call docs/, starts at\n%s\n' "$prefix/$manual/README.md" | verbatim
}

is_left_out() { [[ "$1" = kvgate* && ! -x "$bin/kvgate" ]]; }

keep() {
    mkdir -p "share/${1%/*}"
    cat >"share/$1"
}

while read -r program summary; do
    is_left_out "$program" || page "$program" "$summary" | keep "man/man1/$program.1"
done <<END
kvd node of the kv key-value store
kvctl use and operate the kv key-value store
kvgate serve a kv cluster to Redis clients and over HTTP
kvcounter trusted counter for one replica of a Byzantine fault tolerant kv service
kvbench measure and check a kv cluster
END
"$bin/kvctl" completion bash | keep bash-completion/completions/kvctl
[ "$prefix" = /usr ] && functions=vendor-completions || functions=site-functions
"$bin/kvctl" completion zsh | keep "zsh/$functions/_kvctl"
"$bin/kvctl" completion fish | keep fish/vendor_completions.d/kvctl.fish

# A link into the source tree, which is not installed, becomes its text.
mkdir -p "$manual"
cp -r "$here/../../docs/." "$manual"
sed 's|](docs/|](|g' "$here/../../CHANGELOG.md" >"$manual/CHANGELOG.md"
# shellcheck disable=SC2016 # Perl expands these
find "$manual" -name '*.md' -exec perl -0777 -pi -e '($directory = $ARGV) =~ s,[^/]*$,,;
    s{\[([^][]*)\]\((?!https?:)([^)#\s]+)[^)\s]*\)}{-e "$directory$2" ? $& : $1}ge' {} +

for unit in kvd.service kvd@.service kvgate.service kv-balance.service kv-backup.service kv-backup.timer kv-mirror.service; do
    ! is_left_out "$unit" || continue
    text="$(<"$here/debian/$unit")"
    if [[ "$text" =~ ExecStart=/usr/bin/([a-z]+) ]]; then
        program="$prefix/bin/${BASH_REMATCH[1]}" line="${BASH_REMATCH[0]}"
        [[ "$program" != *" "* ]] || program="\"$program\""
        text="${text/"$line"/"ExecStart=$program"}"
        install -Dm644 "$here/debian/hardening.conf" "lib/systemd/system/$unit.d/hardening.conf"
    fi
    echo "${text/file:\/usr/"file:${prefix// /%%20}"}" >"lib/systemd/system/$unit"
done
chmod -R u+w,go=rX .
