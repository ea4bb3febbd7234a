#!/usr/bin/env bash
# The table of docs/reference/problems.md has the rows of multicast/base/problem.h, in their order.
set -euo pipefail
cd "$(dirname "$0")/../.."

coded() {
    cc -E -P -I. -x c - <<'C' | tr '@' '\n' | sed -n 's/"//g; s/, PLAIN//; s/ *$//; /^ *|/p' | sed 's/^ *//'
#include "multicast/base/problem.h"
#define X(NAME, name, severity, source, flag, summary) @| name | severity | source, flag | summary
PROBLEM_MAP(X)
C
}
documented() { sed -n '/^| kind /,$p' docs/reference/problems.md | tail -n +3 | cut -d '|' -f 1-5 | sed 's/ *$//'; }

diff --ignore-case <(coded) <(documented)
echo "check_problems: ok, $(documented | wc -l) kinds"
