#!/usr/bin/env bash
# fetch_apps.sh DIRECTORY: puts the Redis libraries that Debian 12 lacks into its node_modules and gems.
set -euo pipefail
here="$(dirname "$0")"
install -D -m 644 -t "$1" "$here/apps/package.json"
npm install --prefix "$1" --ignore-scripts --no-audit --no-fund --loglevel=error
"$here/fetch_sidekiq.sh" "$1/gems"
