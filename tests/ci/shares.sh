#!/usr/bin/env bash
# CI's runs for ten commits in a row cover every test, and each of them includes `make test`.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
project="$(realpath "$(dirname "$0")/../..")"
unset MAKEFLAGS

# A copy of the entry points, in which the tests are listed instead of run.
cd "$work" && mkdir -p tests/operate/kubernetes cmake || exit 1
cp -r "$project/Makefile" "$project/.ci" .
ln -s /bin/true cmake/install-dependencies.sh
ln -s /bin/true tests/operate/kubernetes/run.sh
echo "subdirs(\"$KV_BIN/..\")" >CTestTestfile.cmake
printf '#!/bin/sh\nshift\nctest -N "$@"\n' >tests/run.sh
chmod +x tests/run.sh
names() { "$@" | sed -n 's/^ *Test *#[0-9]*: //p' | sort; }

names ctest -N >all
names make test >quick
expect 0 grep -x ci.shares quick
same "make test" "$(names ctest -N -LE '^(slow|long)$')" "$(cat quick)"
same "make release-check" "$(cat all)" "$(names make release-check)"
same "long tests without a share" "" "$(names ctest -N -L '^long$' -LE '^share-[0-9]$')"
git init -q 2>/dev/null
for commit in {1..10}; do
    git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -q --allow-empty -m "$commit"
    names .ci/run >"run.$commit"
    same "what commit $commit lacks of make test" "" "$(comm -23 quick "run.$commit")"
    expect 1 cmp all "run.$commit"
done
same "tests that no commit runs" "" "$(sort -u run.* | comm -23 all -)"
done_
