# shellcheck shell=bash disable=SC2154 # lib.sh sets $work
# Source this after system/lib.sh. `manual NAME` runs the block that follows "<!-- run: NAME -->" in
# the manual, as it is written there, and leaves its output in $out. If the manual also has a block
# "<!-- output: NAME -->", the output must equal it. The first command that fails ends the test.
docs="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../docs")"

# manual_block KIND NAME
manual_block() {
    sed -n "/^<!-- $1: $2 -->\$/,/^\`\`\`\$/p" "$docs"/{guide,operations,reference}/*.md |
        sed '1,2d; $d'
}

manual() {
    local block shown
    block="$(manual_block run "$1")" shown="$(manual_block output "$1")"
    say "the manual: $1"
    (set -e; eval "${block:?no such block}") >"$work/manual" 2>&1 </dev/null
    local code=$?
    out="$(cat "$work/manual")"
    same "exit code of '$1', which said: $out" 0 "$code"
    [ "$code" = 0 ] || done_
    [ -z "$shown" ] || same "output of '$1'" "$shown" "$out"
}

# broken_links DIR: prints each relative link in the pages below DIR that leads to no file.
broken_links() {
    grep -roE --include='*.md' '\]\([^)#: ]+[)#]' "$1" | while IFS=: read -r page link; do
        [ -e "${page%/*}/${link:2:-1}" ] || echo "$page: ${link:2:-1}"
    done
}
