#!/usr/bin/env bash
# write_stored.sh FIXTURE: writes stored/archives/RELEASE/FIXTURE.tar.xz with the programs of its release.
# KV_RELEASED is the directory that build_released.sh has filled for that release.
KV_RELEASED="$(realpath "${KV_RELEASED:?}")"
export KV_RELEASED KV_BIN="$KV_RELEASED/bin"
# shellcheck source=tests/compat/stored/lib.sh
. "$(dirname "$0")/stored/lib.sh"
expect 0 grep -F " $release) commit=$(cut -d ' ' -f 1 "$KV_RELEASED/built")" "$stored/../build_released.sh"

# store PATH...: the archive, without logs, process ids and copies of programs.
store() {
    record time date +%s
    check_alarms
    [ "$failures" = 0 ] || done_
    mkdir -p packed "${archive%/*}"
    cp -a expected "$@" packed
    find packed \( -type s -o -type f \( -name log -o -name '*.log' -o -name pid -o -name '*.pid' \) \) -delete
    find packed -type f \( -name kvd -o -name kvcounter \) -delete
    grep -rlIZ "$work" packed | xargs -0r sed -i "s|$work|@WORK@|g"
    same "files that name this machine" "" "$(grep -rlaF -e "$KV_RELEASED" -e "$stored" packed; grep -rlIwF "$(hostname)" packed)"
    [ "$failures" = 0 ] || done_
    find packed -type f -exec fallocate --dig-holes {} \; 2>/dev/null
    tar -C packed --sparse --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$(recorded time)" -c . |
        xz -6 --lzma2=dict=32MiB >"$archive"
}

# The clock is a year slow, so stored.sh depends on setting it from its first run on.
make_clock
expect 0 cc -shared -fPIC "$stored/../../system/clock_shim.c" -o shim.so -ldl
write_clock $((-365 * 86400))
export LD_PRELOAD="$work/shim.so"

write
done_
