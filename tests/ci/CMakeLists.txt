# What only other compilers, sanitizers and systems show. These builds are tests of the main build,
# so that ctest schedules all of CI as one graph.
if(NOT KV_TESTS OR NOT PROJECT_BINARY_DIR STREQUAL "${PROJECT_SOURCE_DIR}/build")
  return()
endif()
set(make make --no-print-directory -C ${PROJECT_SOURCE_DIR})

# ci.build_NAME compiles under nice. ci.NAME then makes the target, whose tests have real timeouts.
function(kv_sanitized name)
  kv_compute(ci build_${name} ${make} build-${name})
  set_tests_properties(ci.build_${name} PROPERTIES FIXTURES_SETUP ${name})
  add_test(NAME ci.${name} COMMAND ${make} ${ARGN})
  set_tests_properties(ci.${name} PROPERTIES LABELS ci TIMEOUT 3600 FIXTURES_REQUIRED ${name})
  kv_heavy(ci.${name})
endfunction()

kv_sanitized(asan asan-quick)
kv_sanitized(tsan tsan-quick)
kv_sanitized(fuzz fuzz FUZZ_SECONDS=20)
kv_compute(ci clang ${make} clang)
kv_script(ci debian_12 ../operate/fresh_debian.sh ARGS bookworm TIMEOUT 3600)
kv_script(ci debian_13 ../operate/fresh_debian.sh ARGS trixie TIMEOUT 3600)
kv_label(slow ci.build_asan ci.asan ci.build_tsan ci.tsan ci.clang ci.debian_13)
kv_long(6 ci.debian_12)
kv_long(9 ci.build_fuzz ci.fuzz)

kv_script(ci cache cache.sh)
kv_script(ci shares shares.sh)
