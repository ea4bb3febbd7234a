#!/usr/bin/env bash
# stored.sh FIXTURE: today's programs open what a release has stored, and find in it what that
# release printed. Their wall clock continues from the time of writing, so no TTL, lease or
# certificate has ended, however old the fixture is.
# shellcheck source=tests/compat/stored/lib.sh
. "$(dirname "$0")/stored/lib.sh"

tar -xJf "$archive" --no-same-owner || exit 1
[[ ! -e expected/machine || "$(recorded machine)" = "$(uname -m)" ]] ||
    skip "its procedure files were built for $(recorded machine)"
grep -rlIZ @WORK@ . | xargs -0r sed -i "s|@WORK@|$work|g"

make_clock
[ -n "$shim" ] || skip "a build with a sanitizer cannot preload a library"
write_clock $(($(recorded time) + 5 - $(date +%s)))
export LD_PRELOAD="$shim"

check
done_
