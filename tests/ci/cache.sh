#!/usr/bin/env bash
# The cache serves another checkout, never hides a change, and may be missing.
# shellcheck disable=SC2317 # expect calls the functions
# shellcheck source=tests/system/lib.sh
. "$(dirname "$0")/../system/lib.sh"
project="$(realpath "$(dirname "$0")/../..")"
export KV_CACHE="$work/cache"

# checkout NAME [FLAG]: enters a new project whose header has a finding, which a comment silences.
checkout() {
    mkdir -p "$work/$1/cmake" && cd "$work/$1" || exit 1
    cp "$project"/cmake/{cache-directory,compile-cached}.sh cmake
    echo "{Checks: '-*,readability-braces-*', WarningsAsErrors: '*'}" >.clang-tidy
    echo 'static int sign(int n) { if (n) return 1; return 0; } // NOLINT' >a.h
    printf '#include "a.h"\nint answer(int unused) { return sign(1); }\n' >a.c
    jq -n "[{directory: \"$PWD\", file: \"$PWD/a.c\", command: \"cc ${2:-} -o a.o -c $PWD/a.c\"}]" >compile_commands.json
}
tidy() { /usr/bin/python3 -B "$project/tests/tidy/cached_clang_tidy.py" . "${1:-a.h}" <<<a.c; }
compile() { "$PWD/cmake/compile-cached.sh" cc "$@" -MD -c "$PWD/a.c" && test -s a.o; }

say "a second checkout finds the results of the first"
for name in first second; do
    checkout $name
    touch -d '1 hour ago' a.c a.h # ccache distrusts files of this second
    expect 0 compile
    expect 0 tidy
done
has "clang-tidy" "1 clean and unchanged" "$out"
has "ccache" $'direct_cache_hit\t1' "$(ccache -d "$KV_CACHE/objects" --print-stats)"

say "a change of a header's comment, the checked headers, the rules or the flags is seen"
sed -i 's|// NOLINT||' a.h
expect 0 tidy other.h
expect 1 tidy
expect 1 tidy
echo "#error" >>a.h
expect 1 compile
checkout rules
sed -i 's/readability-braces-/misc-unused-/' .clang-tidy
expect 1 tidy
checkout flags -Dsign=1
expect 1 tidy

say "each checkout watches its own headers, whatever the name of the one that filled the cache"
for name in 'a space' 'a#hash' "a\$dollar" plain; do
    checkout "$name"
    touch -d '1 hour ago' a.c a.h
    expect 0 compile -DNAMES -I"$PWD" -ffile-prefix-map="$PWD"=.
done
expect 1 grep -E 'space|hash|dollar' a.d

say "-Werror uses the objects of a build without it, but a warning still fails"
ccache -d "$KV_CACHE/objects" --zero-stats
expect 0 compile -Werror
has "ccache" $'direct_cache_hit\t1' "$(ccache -d "$KV_CACHE/objects" --print-stats)"
expect 0 compile -Wunused-parameter; has "the warning" unused "$err"
expect 1 compile -Wunused-parameter -Werror

say "shellcheck sees a change of a script, and of what it sources"
lint() { "$project/tests/tidy/cached_shellcheck.sh" a.sh; }
echo external-sources=true >.shellcheckrc
printf '%s\n' '#!/bin/sh' '. ./b.sh' "echo \"\$name\"" >a.sh
echo name=1 >b.sh
expect 0 lint
same "clean results" 1 "$(find "$KV_CACHE/shellcheck" -type f | wc -l)"
echo : >b.sh
expect 1 lint
expect 1 lint
echo name=1 >b.sh
echo unused=1 >>a.sh
expect 1 lint

say "a cache that cannot be written"
export KV_CACHE=/dev/null/cache
checkout without
expect 0 compile
expect 0 tidy
has "clang-tidy" "1 clean, 0" "$out"
done_
