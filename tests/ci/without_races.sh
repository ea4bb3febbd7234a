#!/usr/bin/env bash
# without_races.sh COMMAND...: fails if the command fails, or if ThreadSanitizer reports anything in
# one of its processes. A node's own log and exit status would not do, because tests discard them.
set -uo pipefail
reports="$(mktemp -d)"
trap 'rm -rf "$reports"' EXIT
# libzmq is not instrumented, so its own synchronization would look like races.
TSAN_OPTIONS="ignore_noninstrumented_modules=1 log_path=$reports/race" "$@"
status=$?
! grep -rh '' "$reports" && [ "$status" = 0 ]
