# shellcheck shell=bash disable=SC2154 # lib.sh sets $work
# Sourced behind system/lib.sh. `manual NAME` runs the block of docs/operations.md behind "<!-- run: NAME -->" as it is written there;
# its output is in $out. The first command that fails ends the test.
page="$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../docs/operations.md")"

manual() {
    local block
    block="$(sed -n "/^<!-- run: $1 -->\$/,/^\`\`\`\$/p" "$page" | sed '1,2d; $d')"
    say "the manual: $1"
    (set -e; eval "${block:?no such block}") >"$work/manual" 2>&1 </dev/null
    local code=$?
    out="$(cat "$work/manual")"
    same "exit code of '$1', which said: $out" 0 "$code"
    [ "$code" = 0 ] || done_
}
