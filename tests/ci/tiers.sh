#!/usr/bin/env bash
# CI includes `make test` and runs the same tests for every commit, and the soak runs all others.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
project="$(realpath "$(dirname "$0")/../..")"
unset MAKEFLAGS

# A copy of the entry points, in which the tests are listed instead of run.
cd "$work" && mkdir -p tests/operate/kubernetes cmake build || exit 1
cp -r "$project"/{Makefile,CMakeLists.txt,.ci} .
cp -r "$project"/tests/{runner,release_check.sh,tiers.txt} tests
touch CHANGELOG.md
ln -s /bin/true cmake/install-dependencies.sh
ln -s /bin/true tests/operate/kubernetes/run.sh
echo "subdirs(\"$KV_BIN/..\")" >build/CTestTestfile.cmake
printf '#!/bin/sh\npython3 -B tests/runner/main.py "$@" --list\n' >tests/run.sh
chmod +x tests/run.sh
names() { "$@" | grep -v '@loaded$' | sort -u; }

ctest --test-dir build -N | sed -n 's/^ *Test *#[0-9]*: //p' | sort >all
names make -s test >quick
names .ci/run >gate
names make -s soak >pieces
expect 0 grep -x system.survive_kills quick
expect 0 grep -x ci.tiers gate
same "what CI lacks of make test" "" "$(comm -23 quick gate)"
same "the linters that CI lacks" "" "$(grep '^tidy' all | comm -23 - gate)"
expect 0 grep -x "$(grep '^compat.rolling_' all | sort -V | tail -n 1)" gate
same "tests that no tier runs" "" "$(sort -u gate pieces | comm -23 all -)"
git init -q 2>/dev/null
git add Makefile CMakeLists.txt CHANGELOG.md .ci cmake tests build
git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q -m change
same "CI after a commit" "$(cat gate)" "$(names .ci/run)"

say "the check of a first release runs everything, on the last commit"
chmod -x tests/run.sh
same "make release-check" "$(cat all)" "$(names make -s release-check 2>warning | grep -v '^Checking ')"
expect 0 grep 'not committed' warning
same "its ledger" "$PWD/tests/ledger.txt" "$(readlink build/release-check/tests/ledger.txt)"
chmod +x tests/run.sh
done_
