# What only other compilers, sanitizers and systems show. These builds are tests of the main build,
# so that all of CI is scheduled as one graph.
if(NOT KV_TESTS OR NOT PROJECT_BINARY_DIR STREQUAL "${PROJECT_SOURCE_DIR}/build")
  return()
endif()
set(make make --no-print-directory -C ${PROJECT_SOURCE_DIR})

# ci.build_PRESET compiles. ci.NAME then makes the target, whose tests have real timeouts.
foreach(preset asan tsan fuzz)
  kv_compute(ci build_${preset} ${make} build-${preset})
  set_tests_properties(ci.build_${preset} PROPERTIES FIXTURES_SETUP ${preset})
endforeach()
function(kv_sanitized name preset)
  kv_add_test_(ci ${name} 3600 clusters:4 ${make} ${ARGN})
  set_tests_properties(ci.${name} PROPERTIES FIXTURES_REQUIRED ${preset})
endfunction()

kv_sanitized(asan_light asan asan-light)
kv_sanitized(asan asan asan-quick)
kv_sanitized(tsan tsan tsan-quick)
kv_sanitized(fuzz fuzz fuzz FUZZ_SECONDS=20)
kv_compute(ci clang ${make} clang)
kv_script(ci debian_12 ../operate/fresh_debian.sh ARGS bookworm test STRICT=1 TIMEOUT 3600)
kv_script(ci debian_13 ../operate/fresh_debian.sh ARGS trixie TIMEOUT 3600)

kv_script(ci cache cache.sh)
kv_script(ci tiers tiers.sh)
kv_python(ci runner test_runner)
kv_compute(tidy check_tiers python3 -B ${PROJECT_SOURCE_DIR}/tests/runner/check_tiers.py ${PROJECT_BINARY_DIR})
