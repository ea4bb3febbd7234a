#!/usr/bin/env bash
# `make help` is short, `make help-all` lists every described target under a heading, and
# the targets stay few.
set -euo pipefail
cd "$(dirname "$0")/../.."
unset MAKEFLAGS MAKELEVEL
status=0
complain() { echo "check_makefile: $*"; status=1; }

short="$(make help)"
[ "$(wc -l <<<"$short")" -le 12 ] || complain "make help has more than 12 lines"
for target in demo test install help-all; do
    grep -q "^  make $target " <<<"$short" || complain "make help omits $target"
done

help="$(make help-all)"
[[ "$help" != " "* ]] || complain "make help-all begins without a heading"
[ "$(grep -c '^  make ' <<<"$help")" = "$(grep -c '^[^#[:space:]].*: .*## ' Makefile)" ] || complain "make help-all omits a target"

[ "$(grep -c '^[a-z][a-z0-9-]*:.*## ' Makefile)" -le 25 ] || complain "the Makefile has more than 25 targets; document a rare task as its command"

# The last argument that `make install` passes to CMake.
prefix_of() { bash -c 'cmake() { echo "${!#}"; }; '"$(make -n install PREFIX="$1" | grep -e --prefix)"; }
[ "$(prefix_of "/opt/Ann's  kv")" = "/opt/Ann's  kv" ] || complain "make install splits a PREFIX with spaces"
[ "$(prefix_of \~/kv)" = "$HOME/kv" ] || complain "make install does not expand the tilde of PREFIX"

[ "$status" = 0 ] && echo "check_makefile: ok"
exit "$status"
