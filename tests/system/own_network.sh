# shellcheck shell=bash
# Sourced in place of lib.sh: the test runs with a loopback and mounts of its own, so ports and names are its own, too. Skipped where
# that cannot be had.
if [ -z "${KV_OWN_NETWORK:-}" ]; then
    export PATH="$PATH:/usr/sbin:/sbin"
    unshare -rnm ip link set lo up || { echo "skipped: it needs namespaces and network devices of its own"; exit 77; }
    KV_OWN_NETWORK=1 exec unshare -rnm bash "$0"
fi
ip link set lo up
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
