# A client of oracle_away.sh.
kv_program(oracle_away oracle_away.c LIBS kv_client)

# Clients of locks.sh, and what makes the wall clock jump.
kv_program(lock_contenders lock_contenders.c LIBS kv_client)
if(NOT KV_SANITIZE) # whose runtime has to be the first that is loaded
  foreach(shim clock_shim hint_shim load_shim scrub_shim sync_shim)
    add_library(${shim} SHARED ${shim}.c)
    target_compile_definitions(${shim} PRIVATE _GNU_SOURCE)
    target_link_libraries(${shim} PRIVATE dl)
    set_target_properties(${shim} PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
  endforeach()
  target_link_libraries(hint_shim PRIVATE seccomp)
  kv_script(system imitated_machines imitated_machines.sh TIMEOUT 900)
  kv_heavy(system.imitated_machines)
  kv_label(direct system.imitated_machines)
  kv_label(extras system.imitated_machines)
endif()

kv_script(system hardened hardened.sh)
kv_script(system kvctl_start kvctl_start.sh)

# A client of tests/gate/test_role.py.
kv_program(gateway_role gateway_role.c LIBS kv_client)

# A client of users.sh and keys.sh.
kv_program(guest guest.c LIBS kv_client)
add_dependencies(kv_quick guest)

# The clients of bundles.sh, placed.sh and forks.sh.
kv_program(bundles bundles.c LIBS kv_client)
kv_program(placed placed.c LIBS kv_client)
kv_program(forks forks.c LIBS kv_client)

# The clients of libkv_calls.sh, increments.sh and turns.sh.
if(KV_TESTS)
  kv_program(increments increments.c LIBS kv_client PkgConfig::CMOCKA)
  kv_program(libkv_calls libkv_calls.c LIBS kv_client PkgConfig::CMOCKA)
  kv_program(turns turns.c LIBS kv_client PkgConfig::CMOCKA)
endif()
kv_program(event_loop ${PROJECT_SOURCE_DIR}/docs/examples/event_loop.c LIBS kv_client)
target_include_directories(event_loop PRIVATE ${PROJECT_SOURCE_DIR}/client/lib)
kv_script(system increments increments.sh)
kv_script(system libkv_calls libkv_calls.sh)
kv_script(system turns turns.sh)

# Scripts that run real processes on the loopback network.
foreach(test addresses backup backup_leases
    bank bench checkpoints cli_exit_codes cluster_lifecycle company copies damaged_state dev_store
    directories disk_full emptied_disk failpoints flipped_bytes forks full_buffer full_disks hostile_input interrupted_work keys link_faults lives lock_gaps locks
    large_delete leaders nodes_down oracle_away own_directory pipe_shapes placement ranges slow_links survive_kills thin_line typed_input unread_output users watch workers)
  kv_script(system ${test} ${test}.sh)
endforeach()
foreach(test borrowing borrowing_faults elastic_bank elastic_nodes elastic_partitions elastic_planner procedure_bank procedure_faults procedures salvage salvage_fill service_bank)
  kv_script(system ${test} ${test}.sh TIMEOUT 900)
endforeach()
foreach(part alone three two peers witness lagging offline bookkeeping replays diverges)
  kv_script(system damaged_rows.${part} damaged_rows.sh ARGS ${part})
endforeach()
foreach(scope only one all)
  foreach(moment running stopped)
    foreach(harm delete truncate damage)
      kv_script(system lost_files.${scope}_${moment}_${harm} lost_files.sh ARGS ${scope} ${moment} ${harm})
    endforeach()
  endforeach()
endforeach()
kv_script(system replaced_files replaced_files.sh)
kv_script(system slow_scrub slow_scrub.sh)
kv_script(system unread_log unread_log.sh)
kv_python(system interrupts test_interrupts)
kv_program(command_table command_table.c LIBS kvctl_commands kv_scout kv_survey kv_client)
kv_python(system command_rules test_command_rules)
kv_python(system command_table test_command_rules.Rules.test_each_command_on_keys_has_an_example)
add_dependencies(kv_quick command_table)
kv_python(system job_signals test_job_signals)
kv_plant(kv_planted_mirror mirror/planted.cmake LIBS kvctl_commands)
kv_program(kvctl-planted ${PROJECT_SOURCE_DIR}/client/kvctl/main.c LIBS kv_planted_mirror kvctl_commands kv_scout kv_survey kv_client)
foreach(case Copies Refusals Switches Receipts Protections SlowProtections Surprises Outage)
  kv_python(system mirror.${case} test_mirror.${case})
endforeach()

if(NOT KV_SANITIZE) # which reserve terabytes
  kv_script(system address_space address_space.sh)
  kv_script(system kept_memory kept_memory.sh)
  kv_script(system kept_memory_long kept_memory.sh ENV KV_REST=1)
endif()

kv_script(system shared_faults.rows shared_faults.sh ARGS rows)
kv_script(system shared_faults.files shared_faults.sh ARGS files)
kv_script(system shared_faults.two_of_three shared_faults.sh ARGS two)
kv_script(system shared_faults.checkpoints shared_faults.sh ARGS failpoints
  ENV KV_POINTS=^state.after_commit "KV_ACTIONS=nospace error")
foreach(action kill nospace error)
  kv_script(system shared_faults.failpoints.${action} shared_faults.sh ARGS failpoints TIMEOUT 3600
    ENV KV_POINTS=. KV_ACTIONS=${action})
endforeach()

# Each point at several passings, failing in each way.
foreach(rounds "kill@1 kill@2 kill@5:lead" "kill@40:lead kill@100" "error@1 error@7:lead" "nospace@1 nospace@30:lead"
    "abort@3 delay:300@1 delay:1500@20+:lead")
  string(REGEX REPLACE "^([a-z]+)@([0-9]+).*" "\\1_\\2" name ${rounds})
  kv_script(system failpoints_long.${name} failpoints.sh TIMEOUT 3600 ENV "KV_FAILPOINT_ROUNDS=${rounds}")
endforeach()

foreach(test ipv6 jobs missing_calls slips)
  kv_script(system ${test} ${test}.sh)
  kv_label(direct system.${test})
endforeach()
kv_script(system scratch_cluster scratch_cluster.sh)
kv_script(system missing_hints missing_hints.sh)
kv_script(system bundles bundles.sh)
kv_script(system refusal_cost refusal_cost.sh)
kv_script(system placed placed.sh)
kv_script(system tenants tenants.sh)
kv_script(system freeze freeze.sh)
kv_script(system freeze_outage freeze_outage.sh)
kv_script(system tags_during_retirement tags_during_retirement.sh)
kv_script(system founding founding.sh)
kv_script(system tags_live tags_live.sh)
kv_script(system tags_live_long tags_live.sh ARGS 300000 3)
kv_script(system bench_calls bench_calls.sh)
kv_script(system bench_interfaces bench_interfaces.sh TIMEOUT 600)
kv_script(system tpcc tpcc.sh)
kv_script(system tpcc_faults tpcc_faults.sh)
kv_script(system tpcc_faults_procedures tpcc_faults.sh ARGS --procedures)
kv_script(system tpcc_postgres tpcc_postgres.sh)
kv_script(system balance balance.sh)
kv_script(system balance_beside balance.sh ARGS beside)
kv_script(system balance_load balance.sh ARGS load)
kv_script(system size_limit size_limit.sh)
kv_script(system users_low users_low.sh)
kv_script(system undo undo.sh)
kv_script(system clocks clocks.sh)
kv_script(system undo_safety undo_safety.sh)
kv_script(system history_slips history_slips.sh)
kv_script(system undo_more undo.sh ARGS more)
kv_script(system undo_full_disk undo_full_disk.sh)
kv_label(direct system.bundles system.missing_hints)

# Some of the above once more: with libzmq in every process, and with mutual TLS.
foreach(test dev_store forks link_faults)
  kv_script(system zeromq.${test} ${test}.sh ENV KV_TRANSPORT=zeromq)
endforeach()
foreach(test placement ranges oracle_away workers link_faults bank forks)
  kv_script(system secure.${test} ${test}.sh ENV KV_SECURE=1)
  kv_label(direct system.secure.${test})
endforeach()

# And with I/O threads that get every socket. tests/gate has those of the Redis listener.
set(threads KV_IO_THREADS=2 KV_IO_EAGER=1)
foreach(test addresses hostile_input keys link_faults slow_links survive_kills thin_line unread_output users watch)
  kv_script(system threads.${test} ${test}.sh ENV ${threads})
  kv_label(direct system.threads.${test})
endforeach()
foreach(test bank survive_kills)
  kv_script(system threads.secure.${test} ${test}.sh ENV ${threads} KV_SECURE=1)
  kv_label(direct system.threads.secure.${test})
endforeach()

# The manual's examples, of which those in C link against the library.
set(library KV_LIBRARY=$<TARGET_FILE:kv_shared> KV_SANITIZE=${KV_SANITIZE})
kv_script(system documented documented.sh ENV ${library})
kv_script(system zeromq.documented documented.sh ENV ${library} KV_TRANSPORT=zeromq)
kv_script(system secure.documented documented.sh ENV ${library} KV_SECURE=1)
kv_label(direct system.secure.documented)

kv_label(direct system.addresses system.slow_links system.thin_line system.keys system.users system.large_delete)
kv_label(crashes system.borrowing_faults system.procedure_faults system.failpoints_long.abort_3)

# Examples of the documentation, and procedures, which the scripts run.
if(KV_TESTS)
  kv_program(bank ${PROJECT_SOURCE_DIR}/docs/examples/bank.c LIBS kv_multicast)
  kv_program(multicast_log ${PROJECT_SOURCE_DIR}/docs/examples/multicast_log.c LIBS kv_multicast)
  kv_script(system multicast_log multicast_log.sh ARGS $<TARGET_FILE:multicast_log>)
  kv_program(tally tally.c LIBS kv_multicast)
  foreach(part restarts calls backlog settings waiting work upgrade callbacks files crashes storm_plain storm_threads)
    kv_script(system service_checkpoints.${part} service_checkpoints.sh ARGS ${part})
  endforeach()
  set(examples ${PROJECT_SOURCE_DIR}/docs/examples)
  kv_procedures(examples ${PROJECT_SOURCE_DIR}/docs/examples/procedures.c)
  target_compile_definitions(procedures_examples PRIVATE WITHOUT_TTL) # so that a BFT service loads it
  kv_procedures(examples_ttl ${PROJECT_SOURCE_DIR}/docs/examples/procedures.c)
  kv_procedures(borrowing ${examples}/borrowing.c)
  kv_procedures(latch latch.c)
  kv_procedures(lending lending.c)
  kv_procedures(unruly unruly.c)
  kv_procedures(clashing clashing.c)
endif()
