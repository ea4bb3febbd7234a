#!/usr/bin/env bash
# release_check.sh BUILD: runs the checks of a release in BUILD/release-check, a second clone of HEAD,
# so that work in the checkout cannot change their programs. The results go to the checkout's ledger.
set -euo pipefail
cd "$(dirname "$0")/.."
checkout="$PWD" clone="$1/release-check"

if ! commit="$(git rev-parse --verify --quiet HEAD)"; then
    echo "release_check: only a commit can be checked, and this folder has none; run it in a clone" >&2
    exit 1
fi
if [ -n "$(git status --porcelain -- . ':!tests/ledger.txt')" ]; then
    echo "release_check: the checkout has changes that are not committed; they are not checked" >&2
fi
[ -d "$clone/.git" ] || git init --quiet "$clone"
cd "$clone"
git fetch --quiet "$checkout" HEAD
git checkout --quiet --force --detach "$commit"
ln -sf "$checkout/tests/ledger.txt" tests/ledger.txt
echo "Checking $commit in $clone."

# The soak comes first, because it is resumed many times, and the others must see the last commit.
tests/run.sh build --soak --release ${AREA:+--area "$AREA"} ${MINUTES:+--minutes "$MINUTES"}
export MAKEFLAGS=
.ci/run
make --no-print-directory kubernetes
