#!/usr/bin/env bash
# stubs.sh NM LIBRARY REAL OUTPUT: writes a weak C definition of each function of LIBRARY, which ends
# the test with that function's name. The fake store therefore needs only what the tests call.
# The functions of the library REAL get none, because the tests link it.
set -euo pipefail
nm="$1"
functions_of() { "$nm" -gP "$1" | awk '$2 == "T" { print $1 }' | sort -u; }
all="$(functions_of "$2")"
real="$(functions_of "$3")"

cat >"$4" <<'END'
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

/* The tests capture descriptor 2 while kvctl runs. */
static int uncaptured;

__attribute__((constructor)) static void keep_stderr(void)
{
    uncaptured = fcntl(2, F_DUPFD_CLOEXEC, 3);
}

#define STUB(name) \
    __attribute__((weak, noreturn)) void name(void); \
    void name(void) \
    { \
        dprintf(uncaptured, "the fake store lacks %s; add it to fake_rest.c\n", #name); \
        abort(); \
    }

END
grep -vxF "$real" <<<"$all" | sed 's/.*/STUB(&)/' >>"$4"
