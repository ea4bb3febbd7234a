#!/usr/bin/env bash
# run.sh BUILD [CTEST OPTION...]: build everything and run the chosen tests; by default all but the slow and long ones.
# The last line is "N passed, N failed, N skipped". Exit status 1 if any failed.
set -uo pipefail
build="${1:-build}"
jobs="$(nproc)"
chosen=("${@:2}")
[ "${#chosen[@]}" -gt 0 ] || chosen=(-LE '^(slow|long)$')

if ! { cmake --preset release && cmake --build "$build" -j "$jobs"; } >"$build.log" 2>&1; then
    tail -n 40 "$build.log"
    rm -f "$build.log"
    echo "0 passed, 1 failed, 0 skipped"
    exit 1
fi
mkdir -p "$build"
mv "$build.log" "$build/build.log"
built=$SECONDS

# Tests of real processes often wait for timers, so two run for each core. More would only delay
# each other, because builds and simulators take the CPU time that is left (kv_compute).
clusters=$((jobs < 2 ? 4 : jobs < 12 ? 2 * jobs : 24))
build="$(realpath "$build")"
jq -n "{version: {major: 1, minor: 0}, local: [{cores: [{id: \"0\", slots: $jobs}], clusters: [{id: \"0\", slots: $clusters}]}]}" >"$build/slots.json"
# ctest starts the longest tests first, by the times of its earlier runs.
costs="$build/Testing/Temporary/CTestCostData.txt"
[ -f "$costs" ] || install -D -m 644 "$(dirname "$0")/ci/durations.txt" "$costs"

report="$build/ctest.xml"
rm -f "$report"
ctest --test-dir "$build" -j $((jobs + clusters)) --resource-spec-file "$build/slots.json" --output-on-failure --output-junit "$report" "${chosen[@]}"
verdict=$?
echo "The build took $built s, and the tests $((SECONDS - built)) s."
counts="$(grep -m1 -o '<testsuite[^>]*' -z "$report" | tr -d '\0' | tr '\n\t' '  ')"
number() { sed -n "s/.* $1=\"\([0-9]*\)\".*/\1/p" <<<"$counts"; }
total="$(number tests)" failed="$(number failures)" skipped="$(number skipped)" disabled="$(number disabled)"
failed="${failed:-1}" total="${total:-0}" skipped="${skipped:-0}" disabled="${disabled:-0}"
passed=$((total - failed - skipped - disabled))
echo "$passed passed, $failed failed, $skipped skipped"
[ "$verdict" = 0 ] && [ "$failed" = 0 ] && [ "$passed" -gt 0 ]
