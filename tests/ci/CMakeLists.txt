# What only other compilers, sanitizers and systems show. These builds are tests of the main build,
# so that all of CI is scheduled as one graph.
if(NOT KV_TESTS OR NOT PROJECT_BINARY_DIR STREQUAL "${PROJECT_SOURCE_DIR}/build")
  return()
endif()
set(with_preset ${CMAKE_CURRENT_SOURCE_DIR}/preset.sh)

# ci.build_PRESET compiles. ci.NAME then runs tests that have real timeouts.
foreach(preset asan tsan fuzz)
  kv_compute(ci build_${preset} bash ${with_preset} ${preset} build)
  set_tests_properties(ci.build_${preset} PROPERTIES FIXTURES_SETUP ${preset})
endforeach()
function(kv_sanitized name preset)
  kv_add_test_(ci ${name} 3600 clusters:4 ${ARGN})
  set_tests_properties(ci.${name} PROPERTIES FIXTURES_REQUIRED ${preset})
endfunction()

kv_sanitized(asan_light asan bash ${with_preset} asan light)
kv_sanitized(asan asan bash ${with_preset} asan quick)
kv_sanitized(tsan tsan bash ${with_preset} tsan quick)
kv_sanitized(fuzz fuzz make --no-print-directory -C ${PROJECT_SOURCE_DIR} fuzz FUZZ_SECONDS=20)
kv_compute(ci clang bash ${with_preset} clang)
kv_script(ci debian_12 ../operate/fresh_debian.sh ARGS bookworm test STRICT=1 TIMEOUT 3600)
kv_script(ci debian_13 ../operate/fresh_debian.sh ARGS trixie TIMEOUT 3600)

kv_script(ci cache cache.sh)
kv_script(ci tiers tiers.sh)
kv_python(ci runner test_runner)
kv_compute(tidy check_tiers python3 -B ${PROJECT_SOURCE_DIR}/tests/runner/check_tiers.py ${PROJECT_BINARY_DIR})
