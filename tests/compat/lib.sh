# shellcheck shell=bash
# Sourced by the compatibility tests. KV_RELEASED is a directory that build_released.sh has filled.
if [ ! -e "${KV_RELEASED:?}/built" ]; then
    echo "skipped: $KV_RELEASED is not built; that needs a clone with history"
    exit 77
fi
# shellcheck source=tests/system/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../system/lib.sh"
