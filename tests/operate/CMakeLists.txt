# What an operator does, with an operator's tools.
foreach(test monitor backups alerts report)
  kv_python(operate ${test} test_${test} TIMEOUT 600)
endforeach()
kv_python(operate page test_page.Page TIMEOUT 600)
kv_python(operate page_diagnosis test_page.Diagnosis TIMEOUT 600)
kv_python(operate page_cut test_page.Cut TIMEOUT 600)
kv_python(operate console_outcomes test_console_outcomes TIMEOUT 600)
kv_python(operate console test_console.Tasks test_console.Truth test_console.Access TIMEOUT 600)
kv_python(operate console_routes test_console.Routes)
kv_python(operate console_million test_console.Million TIMEOUT 600)
kv_script(operate bucket bucket.sh TIMEOUT 600)
kv_script(operate growing growing.sh TIMEOUT 600)
kv_python(operate alerts_table test_alerts.Table)

# These cases guard a main promise or a right in CI. The soak runs their whole modules.
kv_python(operate console.main test_console.Tasks.test_the_second_of_two_editors_sees_both_values)
kv_python(operate page.main test_page.Page.test_the_picture_shows_leaders_load_and_moves)
kv_python(operate backups.main
  test_backups.Backups.test_the_last_ones_are_kept_small_and_restore_their_moment
  test_backups.Backups.test_an_encrypted_series_needs_its_key_and_shows_no_data)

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
