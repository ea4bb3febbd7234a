#!/usr/bin/env bash
# preset.sh PRESET [PART]: builds with a sanitizer, with coverage or with clang, and runs tests there.
# Without a PART, it runs all tests of CI. The PART "build" only compiles what the other parts need.
set -euo pipefail
cd "$(dirname "$0")/../.."
jobs="${JOBS:-$(nproc)}"

# Each of these quick tests takes from 5 to 100 s under ASan.
heavy_in_asan='client_(keys|large|scan|verdicts)|engine_(cut.*|locks|model|overtaking|state)|kv_kv_model|oracle(_locks|_planner.*)?|sim_costs|store(_map)?'

# compile PRESET PACKAGES [TARGET...]
compile() {
    build="build/$1"
    cmake/install-dependencies.sh ${2:+"$2"}
    cmake --preset "$1" >/dev/null
    cmake --build "$build" -j "$jobs" ${3:+--target} "${@:3}"
}
compile_asan() { compile asan-ubsan "" kv_installed kv_unit_tests kvsim-node; }
for_tsan=(kv_installed procedures_unruly guest test_unit_pump test_unit_link_lend)
ctest_options=(--output-on-failure --no-tests=error)

case "$*" in
asan)
    compile asan-ubsan --checks
    ctest --test-dir "$build" "${ctest_options[@]}" -j "$jobs" -LE soak
    ;;
"asan build") compile_asan ;;
"asan light")
    compile_asan
    python3 -B tests/runner/main.py "$build" --strict -L '^quick$' -R '^(unit\..*|system\.gate_redis)$' -E "^unit\\.($heavy_in_asan)\$"
    "$build/bin/kvsim-node" --seeds 5 --first 1 --jobs "$jobs"
    ;;
"asan quick")
    compile_asan
    ctest --test-dir "$build" "${ctest_options[@]}" -j "$jobs" -R '^(unit\..*|system\.gate_redis)$'
    nice "$build/bin/kvsim-node" --seeds 20 --first 1 --jobs "$jobs"
    ;;
tsan)
    compile tsan --checks
    tests/ci/without_races.sh ctest --test-dir "$build" "${ctest_options[@]}" -j "$jobs" -LE soak
    ;;
"tsan build") compile tsan "" "${for_tsan[@]}" ;;
"tsan quick")
    compile tsan "" "${for_tsan[@]}"
    tests/ci/without_races.sh ctest --test-dir "$build" "${ctest_options[@]}" \
        -R '^(system\.(workers|backup|gate_http|io_threads|threads\.(gate_(redis|promises|closing|secure|overload)|keys|slow_links|secure\.survive_kills))|unit\.(pump|link_lend))$'
    ;;
coverage)
    compile coverage --checks
    ctest --test-dir "$build" -j "$jobs" -LE soak >/dev/null || true
    tests/coverage.sh "$build"
    ;;
clang) compile clang --ci ;;
"fuzz build") compile fuzz --ci kv_fuzzers ;;
*)
    echo "PRESET must be asan, tsan, coverage or clang, and not '$*'" >&2
    exit 2
    ;;
esac
