#!/usr/bin/env bash
# The client packages, the console and the status page pass their type checkers. All JavaScript passes
# ESLint, and all Go passes gofmt and go vet. check_scripts.sh runs flake8.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
GOCACHE="$(cmake/cache-directory.sh go || echo "$work/go")"
export GOCACHE GOPROXY=off

/usr/bin/python3 -m mypy --strict --python-version 3.10 --cache-dir=/dev/null client/python/kvclient
for project in $(project_files tsconfig.json); do
    tsc --project "$project" --outDir "$work" --skipDefaultLibCheck
done
# Only Debian's own build of Node.js looks for ESLint's modules there by itself.
lint() { NODE_PATH=/usr/share/nodejs xargs eslint --no-eslintrc --config tests/tidy/eslint.json --format unix "$@"; }
in_browser='/(console|page)/'
later_files '*.js' '*.mjs' '*.cjs' | grep -vE "$in_browser" | lint
later_files '*.js' '*.mjs' '*.cjs' | grep -E "$in_browser" | lint --env browser
for module in $(project_files go.mod | xargs dirname); do
    gofmt -d "$module" | diff /dev/null -
    (cd "$module" && go vet .)
done
# go vet rightly warns of literals without names, but released programs have them.
(cd tests/packages/drivers && go vet -composites=false ./released)
# A tab of Go counts as four columns.
if expand -t4 client/go/*.go client/javascript/src/* client/gate/http/console/*.js client/python/kvclient/*.py |
    LC_ALL=C.UTF-8 grep -E '.{101}'; then
    echo "check_packages: these lines exceed 100 columns; format with ruff or Prettier, or wrap them"
    exit 1
fi
echo "check_packages: ok"
