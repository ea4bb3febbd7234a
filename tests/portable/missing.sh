#!/usr/bin/env bash
# A missing library costs only the part that needs it, and make says what to install. This only
# configures; debian_11.sh also builds and runs without those libraries.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
project="$(realpath "$(dirname "$0")/../..")"
command -v apt-get >/dev/null || skip "this system has no apt"
unset KV_COMPLETE MAKEFLAGS
cd "$work" || exit

mkdir modules bin
IFS=: read -ra directories < <(pkg-config --variable pc_path pkg-config)
find "${directories[@]}" -name '*.pc' -exec ln -sft modules {} + 2>/dev/null
export PKG_CONFIG_LIBDIR="$work/modules"
configure() { cmake -G Ninja -S "$project" -B build -DKV_TESTS=OFF "$@"; }
programs() { ninja -C build -t query kv_installed | sed -n 's,^ *bin/,,p' | sort | xargs; }

say "without Lua and a static LMDB"
mv modules/lua5.1.pc lua.pc
mv modules/lua5.4.pc .
rm modules/lua*
expect 0 configure -DKV_LMDB_ARCHIVE=OFF
has "the notice" "(kvgate). To get it, install the development files of Lua 5.1," "$err"
has "the notice" "Leaving out Lua procedures. To get it, install the development files of Lua 5.4" "$err"
same "the programs" "kvbench kvcounter kvctl kvd" "$(programs)"
KV_COMPLETE=ON expect 1 configure
has "the error" "must be complete" "$err"

say "with Fedora's name for Lua, and without cjson"
mv lua.pc modules/lua-5.1.pc
mv lua5.4.pc modules/lua-5.4.pc
expect 0 configure -DKV_LUA_CJSON=OFF
has "the notice" "Leaving out 'cjson'" "$err"
same "the programs" "kvbench kvcounter kvctl kvd kvgate" "$(programs)"

say "an old compiler is named"
echo 'set(CMAKE_C_COMPILER_VERSION 15.2)' >old.cmake
expect 1 cmake -G Ninja -S "$project" -B old -DCMAKE_PROJECT_INCLUDE="$work/old.cmake"
has "the error" "kv needs GCC 16 or Clang 22" "$err"

say "the commands of other package managers"
for program in bash dirname realpath cc as cmake ninja pkg-config jq perl; do ln -s "$(command -v $program)" bin; done
cp -r "$project/cmake" . # without the checkout's build/tools
check() { PATH="$work/bin" cmake/install-dependencies.sh "$@"; }
ln -s /bin/false bin/dnf
rm modules/libseccomp.pc
expect 0 check --demo
has "the optional library" "libseccomp, for the gateway" "$err"
same "the command" "  dnf install libseccomp-devel" "${err##*$'\n'}"
mv bin/dnf bin/pacman
rm modules/lmdb.pc
expect 1 check --demo
same "the command" "  pacman -S --needed lmdb libseccomp" "${err##*$'\n'}"

say "an old CMake is named, with the README's command for the container"
ln -sf /bin/true bin/pkg-config
rm bin/cmake
printf '#!/bin/sh\necho cmake version 4.3.4\n' >bin/cmake
chmod +x bin/cmake
expect 1 check --demo
has "the error" "needs CMake 4.4 or later" "$err"
has "the advice" "$(grep -o '^docker build.* [.]' "$project/README.md" || echo none)" "$err"

say "another operating system gets the README's command"
OSTYPE=darwin23 expect 1 check --demo
has "the advice" "$(grep -o '^docker build.* [.]' "$project/README.md" || echo none)" "$err"
same "lines about libraries" 0 "$(grep -c libseccomp <<<"$err")"
done_
