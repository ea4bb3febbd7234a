# The two promises of docs/reference/compatibility.md.

# Data stay readable: today's programs open what each release has stored (stored/lib.sh).
file(GLOB archives CONFIGURE_DEPENDS stored/archives/*/*.tar.xz)
foreach(archive ${archives})
  string(REGEX REPLACE ".*/(.*)\\.tar\\.xz$" "\\1" fixture ${archive})
  kv_script(compat stored.${fixture} stored.sh ARGS ${fixture} TIMEOUT 600)
endforeach()

# Programs keep working: the previous release is built from the repository's history. Without that
# history, these tests are skipped.
function(kv_compat_with version)
  set(released ${PROJECT_BINARY_DIR}/released-${version})
  kv_compute(compat build_${version} bash ${CMAKE_CURRENT_SOURCE_DIR}/build_released.sh ${version} ${released})
  set_tests_properties(compat.build_${version} PROPERTIES FIXTURES_SETUP released_${version})
  foreach(test ${ARGN})
    kv_script(compat ${test}_${version} ${test}.sh ARGS ${version} TIMEOUT 600
      ENV KV_RELEASED=${released} KV_LIBRARY=$<TARGET_FILE:kv_shared> KV_SANITIZE=${KV_SANITIZE})
    set_tests_properties(compat.${test}_${version} PROPERTIES FIXTURES_REQUIRED released_${version})
  endforeach()
endfunction()

kv_compat_with(0.13 backups rolling service too_old upgrade_calls waiting)
kv_compat_with(0.12 too_old) # Only its clusters can be below the level at which 0.13 greets.

# The released packages run their own scenarios against today's gateways.
set(old_tests ${PROJECT_BINARY_DIR}/released-0.13/released/tests)
kv_python(compat packages_0.13 test_scenarios.Quick TIMEOUT 600 ENV PYTHONPATH=${old_tests}/packages:${old_tests}/gate)
set_tests_properties(compat.packages_0.13 PROPERTIES FIXTURES_REQUIRED released_0.13)
