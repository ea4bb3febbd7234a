# What an operator does, with an operator's tools.
foreach(test monitor backups alerts page)
  kv_python(operate ${test} test_${test} TIMEOUT 600)
endforeach()
kv_python(operate console test_console.Tasks test_console.Access TIMEOUT 600)
kv_python(operate console_routes test_console.Routes)
kv_python(operate console_million test_console.Million TIMEOUT 600)
kv_script(operate bucket bucket.sh TIMEOUT 600)

if(NOT KV_SANITIZE AND NOT KV_COVERAGE) # nobody packages those
  kv_script(operate dependencies dependencies.sh)
  kv_script(operate first_week first_week.sh TIMEOUT 400)
  kv_script(operate first_week_fresh first_week.sh ARGS fresh TIMEOUT 1200)
  kv_script(operate packages packages.sh TIMEOUT 1200)
  # `cmake --install` writes libkv.pc in the build directory.
  set_tests_properties(operate.first_week operate.first_week_fresh operate.packages PROPERTIES RESOURCE_LOCK install)
  kv_label(extras operate.first_week_fresh operate.packages)
  kv_script(operate chart kubernetes/lint.sh)
endif()
