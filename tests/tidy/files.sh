# shellcheck shell=bash
# project_files PATTERN...: the project's files with such names, from its top directory. It does not ask git: a source archive has no history.
project_files() {
    local pattern
    for pattern in "$@"; do
        find . -maxdepth 1 -type f -name "$pattern" -printf '%P\n'
        find .ci bench client cmake docs multicast oracle partition tests -type f -name "$pattern" ! -path '*/corpus/*' ! -name '*.pyc'
    done | sort
}

# later_files PATTERN...: those of them that were added after the first release.
later_files() { project_files "$@" | grep -vxFf tests/tidy/released_files.txt; }
