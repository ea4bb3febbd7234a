#!/usr/bin/env bash
# The build needs no more than the packages that `make demo` installs, and without apt `make` says
# what is missing.
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
project="$(realpath "$(dirname "$0")/../..")"
command -v apt-cache >/dev/null || skip "this system has no apt"

say "CMake sees only the files of the demo's packages, and of what they depend on"
read -rd '' -a packages < <("$project/cmake/install-dependencies.sh" --demo --list)
apt-cache depends --recurse --installed --important "${packages[@]}" | grep '^[a-z]' |
    xargs dpkg-query --listfiles 2>/dev/null | grep -E '^/usr/(include/.*\.h|.*\.(pc|so|a))$' | sort -u >"$work/files"
mkdir "$work/root"
xargs -a "$work/files" cp --symbolic-link --parents -t "$work/root" 2>/dev/null
modules="$(find "$work/root" -name pkgconfig -type d | paste -sd :)"
expect 1 env PKG_CONFIG_LIBDIR="$modules" pkg-config --exists cmocka
expect 0 env -u KV_WERROR PKG_CONFIG_LIBDIR="$modules" cmake -S "$project" -B "$work/build" --preset release \
    -DCMAKE_FIND_ROOT_PATH="$work/root" -DCMAKE_FIND_ROOT_PATH_MODE_{LIBRARY,INCLUDE}=ONLY -DCMAKE_FIND_ROOT_PATH_MODE_PROGRAM=NEVER
has "the tests are off" "no tests" "$out"
expect 0 ninja -C "$work/build" -t commands kv_installed
same "a user's commands with -Werror" 0 "$(grep -c -- -Werror <<<"$out")"

say "configuring again changes no command, so it rebuilds nothing"
first="$(cksum <"$work/build/compile_commands.json")"
expect 0 env -u KV_WERROR PKG_CONFIG_LIBDIR="$modules" cmake "$work/build"
same "the commands" "$first" "$(cksum <"$work/build/compile_commands.json")"

say "without apt"
mkdir "$work/bin"
for program in bash dirname realpath cc as cmake ninja pkg-config; do ln -s "$(command -v $program)" "$work/bin"; done
expect 0 env PATH="$work/bin" PKG_CONFIG_LIBDIR="$modules" "$project/cmake/install-dependencies.sh" --demo
find "$work/root" \( -name lmdb.pc -o -name jansson.pc \) -delete
expect 1 env PATH="$work/bin" PKG_CONFIG_LIBDIR="$modules" "$project/cmake/install-dependencies.sh" --demo
same "what is missing" "LMDB Jansson" "$(sed -n 's/^  \(.*\): the .*/\1/p' <<<"$err" | xargs)"
done_
