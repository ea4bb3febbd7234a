#!/usr/bin/env bash
# Scripts that are not listed in released_files.txt pass shellcheck and flake8, and Python outside tests/ passes mypy.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh

new() { grep -vxFf tests/tidy/released_files.txt; }
{ project_files '*.sh'; project_files '*' | xargs grep -lIE -m 1 '^#!.*[/ ](ba)?sh$'; } | sort -u | new | xargs tests/tidy/cached_shellcheck.sh
project_files '*.py' | new | xargs /usr/bin/python3 -m flake8
project_files '*.py' | new | grep -v '^tests/' | xargs /usr/bin/python3 -m mypy --disallow-untyped-defs --cache-dir=/dev/null --follow-imports=silent
echo "check_scripts: ok"
