#!/usr/bin/env bash
# fetch_apps.sh DIRECTORY: puts the Redis libraries that Debian 12 lacks into its node_modules and gems.
set -euo pipefail
here="$(dirname "$0")"
install -D -m 644 -t "$1" "$here/apps/package.json"
npm install --prefix "$1" --ignore-scripts --no-audit --no-fund --loglevel=error
"$here/fetch_sidekiq.sh" "$1/gems"

# The test with Valkey has a network of its own, and so cannot fetch it.
cd "$here/../.."
. tests/operate/kubernetes/tools.sh
if command -v micromamba >/dev/null; then use_valkey; fi
