#!/usr/bin/env bash
# python.sh VERSION: pip of that Python installs the Python package, and the scenarios pass with it.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/operate/kubernetes/tools.sh
export KV_PYTHON="python$1"
use_tools "python-$1" "python=$1" pip setuptools
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cp -r client/python "$work"
"$KV_PYTHON" -m pip install -q --no-index --no-build-isolation --target "$work/installed" "$work/python"
PYTHONPATH="$work/installed" "$KV_PYTHON" -c 'import kvclient'
cd tests/packages
export PYTHONPATH="$PWD/../gate"
bash ../support/unittest.sh test_languages -k test_python_works_with
for table in Quick Secure Slow; do
    bash ../support/unittest.sh "test_scenarios.$table"
done
