# The two promises of docs/reference/compatibility.md, checked with the programs of each released version.
# These are built from the repository's history. Without it, the tests are skipped.
function(kv_compat version)
  set(released ${PROJECT_BINARY_DIR}/released-${version})
  kv_compute(compat build_${version} bash ${CMAKE_CURRENT_SOURCE_DIR}/build_released.sh ${version} ${released})
  set_tests_properties(compat.build_${version} PROPERTIES FIXTURES_SETUP released_${version})
  foreach(test ${ARGN})
    string(REGEX REPLACE "^(backups|rolling|splits|upgrade_calls|vetoes|waiting)_.*" "\\1" script ${test}) # these serve several releases
    kv_script(compat ${test} ${script}.sh ARGS ${version} TIMEOUT 600
      ENV KV_RELEASED=${released} KV_LIBRARY=$<TARGET_FILE:kv_shared> KV_SANITIZE=${KV_SANITIZE})
    set_tests_properties(compat.${test} PROPERTIES FIXTURES_REQUIRED released_${version})
  endforeach()
endfunction()

file(GLOB archives CONFIGURE_DEPENDS stored/archives/*/*.tar.xz)
foreach(archive ${archives})
  string(REGEX REPLACE ".*/(.*)\\.tar\\.xz$" "\\1" fixture ${archive})
  kv_script(compat stored.${fixture} stored.sh ARGS ${fixture} TIMEOUT 600)
endforeach()

kv_compat(0.1 data programs upgrade secure recycled tags waiting_0.1)
kv_compat(0.2 backups_0.2 data_0.2 service_0.2 rolling_0.2 vetoes_0.2 waiting_0.2 splits_0.2)
kv_compat(0.3 data_0.3 rolling_0.3 vetoes_0.3 waiting_0.3 splits_0.3)
kv_compat(0.4 backups_0.4 data_0.4 rolling_0.4 vetoes_0.4 waiting_0.4 splits_0.4)
kv_compat(0.5 backups_0.5 data_0.5 rolling_0.5 quarantine_0.5 set_aside_0.5 waiting_0.5 splits_0.5)
kv_compat(0.6 backups_0.6 data_0.6 rolling_0.6 waiting_0.6 splits_0.6)
kv_compat(0.7 backups_0.7 data_0.7 rolling_0.7 waiting_0.7 splits_0.7 tenants_0.7)
kv_compat(0.8 backups_0.8 data_0.8 rolling_0.8 waiting_0.8 splits_0.8)
kv_compat(0.9 backups_0.9 clocks_0.9 data_0.9 rolling_0.9 waiting_0.9 splits_0.9)
kv_compat(0.10 backups_0.10 data_0.10 service_0.10 rolling_0.10 upgrade_calls_0.10 waiting_0.10 splits_0.10)
kv_compat(0.11 backups_0.11 data_0.11 rolling_0.11 upgrade_calls_0.11 waiting_0.11 splits_0.11)
kv_compat(0.12 backups_0.12 rolling_0.12 upgrade_calls_0.12 waiting_0.12)

# The released packages run their own scenarios against today's gateways.
foreach(version 0.7 0.8 0.9 0.10 0.11 0.12)
  set(old_tests ${PROJECT_BINARY_DIR}/released-${version}/released/tests)
  kv_python(compat packages_${version} test_scenarios.Quick TIMEOUT 600 ENV PYTHONPATH=${old_tests}/packages:${old_tests}/gate)
  set_tests_properties(compat.packages_${version} PROPERTIES FIXTURES_REQUIRED released_${version})
endforeach()
