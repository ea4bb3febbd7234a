# Debian's Python, which has Debian's clients.
foreach(test redis promises same_as_redis faults http memory zeromq habits secure scripts rounds queues placed pages paging_default import export apps.Quick)
  add_test(NAME system.gate_${test} COMMAND /usr/bin/python3 -B -W ignore -m unittest test_${test}
    WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(system.gate_${test} PROPERTIES LABELS system TIMEOUT 300 ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endforeach()
kv_label(direct system.gate_secure)
kv_label(slow system.gate_memory)
