# The two promises of docs/compatibility.md, checked with the programs of each released version.
# These are built from the repository's history. Without it, the tests are skipped.
function(kv_compat version labels)
  set(released ${PROJECT_BINARY_DIR}/released-${version})
  add_test(NAME compat.build_${version}
    COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/build_released.sh ${version} ${released})
  set_tests_properties(compat.build_${version} PROPERTIES LABELS "${labels}" TIMEOUT 900 SKIP_RETURN_CODE 77
    FIXTURES_SETUP released_${version} COST 1000 PROCESSORS 2)
  foreach(test ${ARGN})
    string(REGEX REPLACE "^(rolling|vetoes)_.*" "\\1" script ${test}) # these serve several releases
    add_test(NAME compat.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${script}.sh ${version})
    set_tests_properties(compat.${test} PROPERTIES LABELS "${labels}" TIMEOUT 600 SKIP_RETURN_CODE 77
      FIXTURES_REQUIRED released_${version} ENVIRONMENT
      "KV_BIN=${PROJECT_BINARY_DIR}/bin;KV_RELEASED=${released};KV_LIBRARY=$<TARGET_FILE:kv_shared>;KV_SANITIZE=${KV_SANITIZE}")
  endforeach()
endfunction()

kv_script(compat abbreviations abbreviations.sh)

kv_compat(0.1 "compat;slow" data programs upgrade secure recycled tags)
kv_compat(0.2 "compat;slow" data_0.2 service_0.2 rolling_0.2 vetoes_0.2)
kv_compat(0.3 compat data_0.3 rolling_0.3 vetoes_0.3)
