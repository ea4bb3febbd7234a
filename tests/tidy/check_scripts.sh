#!/usr/bin/env bash
# Scripts that are not listed in released_files.txt pass shellcheck, flake8, luacheck, or the syntax check of Ruby or PHP.
# Python outside tests/ passes mypy.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/tidy/files.sh

new() { grep -vxFf tests/tidy/released_files.txt; }
{ project_files '*.sh'; project_files '*' | xargs grep -lIE -m 1 '^#!.*[/ ](ba)?sh$'; } | sort -u | new | xargs tests/tidy/cached_shellcheck.sh
project_files '*.py' | new | xargs /usr/bin/python3 -m flake8
project_files '*.py' | new | grep -v '^tests/' | xargs /usr/bin/python3 -m mypy --disallow-untyped-defs --cache-dir=/dev/null --follow-imports=silent
# The gateway has Lua 5.1. All other files are programs, whose global functions are their procedures.
project_files '*.lua' | new | grep '^client/gate/' | xargs luacheck --std lua51 --quiet --no-color
project_files '*.lua' | new | grep -v '^client/gate/' |
    xargs luacheck --std lua54 --quiet --no-color --allow-defined-top --ignore 131 --read-globals kv --
# Ruby's warnings do not change its exit status.
project_files '*.rb' | new | xargs -n 1 ruby -wc 2>&1 | sed '/^Syntax OK$/d' | diff /dev/null -
project_files '*.php' | new | xargs -n 1 php -l
echo "check_scripts: ok"
