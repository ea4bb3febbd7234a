#!/usr/bin/env bash
# The scenarios of the Python package pass with green threads, and on a loop like that of Windows.
set -euo pipefail
cd "$(dirname "$0")/../packages"
for module in eventlet gevent; do
    /usr/bin/python3 -c "import $module" || { echo "skipped: python3-$module is not installed"; exit 77; }
done
export KV_RUNTIMES="eventlet gevent proactor" PYTHONPATH="$PWD/../gate"
bash ../support/unittest.sh test_green
for table in Quick Secure Slow; do
    bash ../support/unittest.sh "test_scenarios.$table"
done
