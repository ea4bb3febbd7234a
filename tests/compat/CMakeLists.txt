# The two promises of docs/compatibility.md, held against the programs of the released version.
set(released ${PROJECT_BINARY_DIR}/released)
add_test(NAME compat.build COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/build_released.sh ${released})
set_tests_properties(compat.build PROPERTIES LABELS compat TIMEOUT 900 FIXTURES_SETUP released COST 1000)

foreach(test data programs upgrade secure recycled tags)
  add_test(NAME compat.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(compat.${test} PROPERTIES LABELS compat TIMEOUT 600 FIXTURES_REQUIRED released ENVIRONMENT
    "KV_BIN=${PROJECT_BINARY_DIR}/bin;KV_RELEASED=${released};KV_LIBRARY=$<TARGET_FILE:kv_shared>;KV_SANITIZE=${KV_SANITIZE}")
endforeach()
