# What an operator does, with an operator's tools.
foreach(test monitor backups alerts page)
  add_test(NAME operate.${test} COMMAND /usr/bin/python3 -B -W ignore -m unittest test_${test} WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(operate.${test} PROPERTIES LABELS operate TIMEOUT 600 ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endforeach()
kv_label(slow operate.alerts)

if(NOT KV_SANITIZE AND NOT KV_COVERAGE) # nobody packages those
  kv_script(operate dependencies dependencies.sh)
  add_test(NAME operate.first_week COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/first_week.sh)
  add_test(NAME operate.first_week_fresh COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/first_week.sh fresh)
  add_test(NAME operate.packages COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/packages.sh)
  # `cmake --install` writes libkv.pc in the build directory.
  set_tests_properties(operate.first_week operate.first_week_fresh operate.packages PROPERTIES LABELS "operate;long" TIMEOUT 1200
    SKIP_RETURN_CODE 77 RESOURCE_LOCK install ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
  set_tests_properties(operate.first_week PROPERTIES LABELS "operate;slow" TIMEOUT 400)
endif()
