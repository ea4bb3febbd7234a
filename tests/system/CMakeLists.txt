# A client of oracle_away.sh.
kv_program(oracle_away oracle_away.c LIBS kv_client)

# Clients of locks.sh, and what makes the wall clock jump.
kv_program(lock_contenders lock_contenders.c LIBS kv_client)
if(NOT KV_SANITIZE) # whose runtime has to be the first that is loaded
  add_library(clock_shim SHARED clock_shim.c)
  target_link_libraries(clock_shim PRIVATE dl)
  set_target_properties(clock_shim PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
endif()

# Scripts that run real processes on the loopback network.
foreach(test copies company
    cli_exit_codes pipe_shapes cluster_lifecycle dev_store hostile_input survive_kills emptied_disk failpoints disk_full bank oracle_away placement documented checkpoints damaged_state directories full_disks flipped_bytes backup bench workers timeline locks lives watch
    nodes_down ranges typed_input own_directory)
  add_test(NAME system.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(system.${test} PROPERTIES LABELS system TIMEOUT 300
    ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endforeach()

set_tests_properties(system.disk_full system.full_disks PROPERTIES SKIP_RETURN_CODE 77) # they mount small file systems

# Each point at several passings, failing in each way.
add_test(NAME system.failpoints_long COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/failpoints.sh)
set_tests_properties(system.failpoints_long PROPERTIES LABELS "system;long" TIMEOUT 3600 ENVIRONMENT
  "KV_BIN=${PROJECT_BINARY_DIR}/bin;KV_FAILPOINT_ROUNDS=kill@1 kill@2 kill@5:lead kill@40:lead kill@100 error@1 error@7:lead \
nospace@1 nospace@30:lead abort@3 delay:300@1 delay:1500@20+:lead")

# Links: the first two in a network of their own; and some of the above once more with libzmq in every process.
foreach(test addresses slow_links link_faults)
  add_test(NAME system.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(system.${test} PROPERTIES LABELS system TIMEOUT 300 SKIP_RETURN_CODE 77
    ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endforeach()
foreach(test dev_store documented link_faults)
  add_test(NAME system.zeromq.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(system.zeromq.${test} PROPERTIES LABELS system TIMEOUT 300
    ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin;KV_TRANSPORT=zeromq")
endforeach()

# Keys and users; and some of the above once more on a closed cluster.
kv_program(guest guest.c LIBS kv_client)
foreach(test users keys)
  add_test(NAME system.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(system.${test} PROPERTIES LABELS system TIMEOUT 300 SKIP_RETURN_CODE 77
    ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endforeach()
foreach(test documented placement ranges oracle_away workers link_faults bank)
  add_test(NAME system.secure.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(system.secure.${test} PROPERTIES LABELS system TIMEOUT 300
    ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin;KV_SECURE=1")
endforeach()

# A cluster that changes.
foreach(test salvage elastic_planner elastic_nodes elastic_partitions elastic_bank)
  add_test(NAME system.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(system.${test} PROPERTIES LABELS system TIMEOUT 900 ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endforeach()
set_tests_properties(system.elastic_bank PROPERTIES LABELS "system;long") # make bank

# Code beside the data.
foreach(test service_bank procedures procedure_faults procedure_bank)
  add_test(NAME system.${test} COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(system.${test} PROPERTIES LABELS system TIMEOUT 900 ENVIRONMENT "KV_BIN=${PROJECT_BINARY_DIR}/bin")
endforeach()
