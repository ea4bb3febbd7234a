#!/usr/bin/env bash
# The library is found where it was installed, by pkg-config and by CMake, and serves inside of another project, which needs nothing but
# what the library itself needs. SOURCE BUILD: the trees of this project.
set -euo pipefail
source="$(realpath "$1")" build="$(realpath "$2")"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
prefix="$work/here and there/kv"

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# run NAME COMMAND...: shows the output only if it fails
run() {
    local name="$1"
    shift
    "$@" >"$work/output" 2>&1 || { cat "$work/output"; fail "$name"; }
}

run "install" cmake --install "$build" --prefix "$prefix"
for file in bin/kvd bin/kvctl bin/kvbench include/kv.h include/kv_access.h include/kv_freeze.h include/kv_locks.h include/kv_operations.h include/kv_placement.h include/kv_programs.h include/kv_watches.h; do
    [ -f "$prefix/$file" ] || fail "$file is not installed"
done

export PKG_CONFIG_PATH="$prefix/lib/pkgconfig"
[ "$(pkg-config --variable=prefix libkv)" = "$prefix" ] || fail "libkv.pc says $(pkg-config --variable=prefix libkv)"
hello="$source/docs/examples/client_hello.c"
# pkg-config writes blanks in names for a shell
run "a program with pkg-config" eval "cc -o '$work/hello' '$hello' $(pkg-config --cflags --libs libkv) -Wl,-rpath,'$prefix/lib'"
[[ "$(ldd "$work/hello")" == *"$prefix/lib/libkv.so"* ]] || fail "the program does not use the library that was installed"

# project NAME HOW: a CMake project with a program that uses kv::kv
project() {
    mkdir "$work/$1"
    cat >"$work/$1/CMakeLists.txt" <<END
cmake_minimum_required(VERSION 4.4)
project($1 LANGUAGES C)
$2
add_executable(hello "$hello")
target_link_libraries(hello PRIVATE kv::kv)
END
}

project finds 'find_package(kv 0.1 REQUIRED)'
run "find_package" cmake -G Ninja -S "$work/finds" -B "$work/finds/build" -DCMAKE_PREFIX_PATH="$prefix"
run "a program with find_package" cmake --build "$work/finds/build"

# pkg-config does not know what only programs and tests need.
mkdir "$work/packages"
IFS=: read -ra directories <<<"$(pkg-config --variable pc_path pkg-config)"
# shellcheck disable=SC2044 # no such name has a space
for file in $(find "${directories[@]}" -name '*.pc' 2>/dev/null); do
    case "$(basename "$file")" in
    cmocka.pc | jansson.pc | yaml-0.1.pc | lmdb.pc | hiredis.pc) ;;
    *) ln -sf "$file" "$work/packages/" ;;
    esac
done
project fetches "include(FetchContent)
FetchContent_Declare(kv SOURCE_DIR \"$source\")
FetchContent_MakeAvailable(kv)"
export PKG_CONFIG_PATH='' PKG_CONFIG_LIBDIR="$work/packages"
run "FetchContent" cmake -G Ninja -S "$work/fetches" -B "$work/fetches/build"
run "a program with FetchContent" cmake --build "$work/fetches/build" --target hello

unset PKG_CONFIG_LIBDIR
cat >>"$work/fetches/CMakeLists.txt" <<END
add_executable(service "$source/docs/examples/multicast_log.c")
target_link_libraries(service PRIVATE kv::multicast)
END
run "a service with kv::multicast" cmake --build "$work/fetches/build"
echo "installed, found and fetched"
