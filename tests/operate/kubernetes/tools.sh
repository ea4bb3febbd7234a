# shellcheck shell=bash
# use_tools NAME PACKAGE...: puts packages of conda-forge on the PATH. Exits with 77 without micromamba.
# The caller is in the project's root.
use_tools() {
    local prefix
    if ! command -v micromamba >/dev/null; then
        echo "skipped: micromamba is not installed, and this test needs it to fetch ${*:2}" >&2
        exit 77
    fi
    prefix="$(cmake/cache-directory.sh conda || realpath build)/$1"
    if [ "$(cat "$prefix/packages" 2>/dev/null)" != "${*:2}" ]; then
        rm -rf "$prefix"
        micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "${@:2}"
        echo "${*:2}" >"$prefix/packages"
    fi
    PATH="$prefix/bin:$PATH"
}

use_valkey() { use_tools valkey valkey-server=9.1; }

oldest_kubernetes() { sed -n 's/^kubeVersion: ">=\([0-9]*\.[0-9]*\).*/\1/p' cmake/packaging/helm/Chart.yaml; }
