#!/usr/bin/env bash
# All Go passes staticcheck. With an empty cache, it first analyzes much of the standard library.
set -euo pipefail
cd "$(dirname "$0")/../.."
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
GOCACHE="$(cmake/cache-directory.sh go || echo "$work/go")"
STATICCHECK_CACHE="$(cmake/cache-directory.sh staticcheck || echo "$work/staticcheck")"
export GOCACHE STATICCHECK_CACHE GOPROXY=off GOFLAGS=-buildvcs=false

for module in client/go tests/packages/drivers bench/scripts/callers; do
    (cd "$module" && go-staticcheck -checks all .)
done
echo "check_staticcheck: ok"
