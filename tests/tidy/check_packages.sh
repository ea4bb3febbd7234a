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
modules="$(cmake/javascript-tools.sh)"
for project in $(project_files tsconfig.json); do
    "$modules/.bin/tsc" --project "$project" --outDir "$work" --typeRoots "$modules/@types" --skipLibCheck
done
# A user of the package need not have the types of Node.js.
"$modules/.bin/tsc" --strict --noEmit --module nodenext --skipDefaultLibCheck "$work/index.d.ts"
later_files '*.js' '*.mjs' '*.cjs' |
    NODE_PATH="$modules" xargs "$modules/.bin/eslint" --config tests/tidy/eslint.config.cjs --max-warnings 0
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
