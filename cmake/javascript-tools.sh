#!/usr/bin/env bash
# javascript-tools.sh: prints the folder node_modules with TypeScript, ESLint and the types of Node.js.
# It first installs them into build/tools with npm, unless the versions of cmake/javascript are there.
set -euo pipefail
here="$(dirname "$(realpath "$0")")"
pinned="$here/javascript" tools="${here%/*}/build/tools/javascript"

mkdir -p "$tools"
exec 9<"$tools" # Several tests may ask at once.
flock 9
wanted="$(cat "$pinned"/package{,-lock}.json | sha256sum)"
if [ "$(cat "$tools/node_modules/.installed" 2>/dev/null)" != "$wanted" ]; then
    if ! command -v npm >/dev/null; then
        echo "TypeScript and ESLint cannot be installed without npm; install Node.js 26, which includes it" >&2
        exit 1
    fi
    echo "fetching TypeScript and ESLint into $tools" >&2
    cp "$pinned"/package{,-lock}.json "$tools"
    npm ci --prefix "$tools" --include=dev --include=optional --ignore-scripts --prefer-offline \
        --no-audit --no-fund --no-update-notifier --loglevel=warn >&2
    echo "$wanted" >"$tools/node_modules/.installed"
fi
echo "$tools/node_modules"
