# kvsim-scale: the node simulator's operating system with a CPU for each node (docs/bench/scaling.md).
set(sources main.c meter.c load.c)
list(TRANSFORM KV_SIM_OS PREPEND ${PROJECT_SOURCE_DIR}/tests/sim/node/ OUTPUT_VARIABLE os)
list(APPEND os ${PROJECT_SOURCE_DIR}/tests/sim/node/procedures.c)
add_library(kv_sim_metered OBJECT ${os})
target_compile_definitions(kv_sim_metered PUBLIC OS_METERED=1)
kv_simulated(kv_sim_metered ${os} ${sources} LIBS kvctl_commands kvd_daemon kv_scout kv_survey kv_client kv_sim)
set_target_properties(kv_sim_metered PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
kv_program(kvsim-scale ${sources} LIBS kv_sim_metered)

if(KV_SANITIZE OR KV_COVERAGE OR NOT CMAKE_C_COMPILER_ID STREQUAL GNU OR NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  return() # the program then says that it cannot count
endif()

# What an event loop runs for a command. These objects take the place of those in the libraries.
set(patterns multicast/base/* multicast/log/* multicast/node/* multicast/node/base/* multicast/node/storage/*
  multicast/admission/*
  multicast/node/serve/* multicast/node/auth/node_auth multicast/node/membership/node_members multicast/node/membership/node_digests
  multicast/order/* multicast/raft/* multicast/wire/* oracle/kvd/monitor/monitor
  oracle/kvd/replica/application oracle/kvd/replica/admit oracle/kvd/replica/read
  partition/command/* partition/engine/* partition/engine/waits/* partition/kv/* partition/kv/history/*
  partition/placement/* partition/store/kv_map* partition/store/store)
list(TRANSFORM patterns REPLACE ".+" "${PROJECT_SOURCE_DIR}/\\0.c")
file(GLOB counted ${patterns})
add_library(kv_sim_counted OBJECT ${counted})
target_link_libraries(kv_sim_counted PRIVATE kv_flags kvd_daemon)
set_source_files_properties(${counted} PROPERTIES OBJECT_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/count.sh)
set(launcher ${CMAKE_CURRENT_SOURCE_DIR}/count.sh ${CMAKE_C_COMPILER_LAUNCHER})
set_target_properties(kv_sim_counted PROPERTIES EXPORT_COMPILE_COMMANDS OFF C_COMPILER_LAUNCHER "${launcher}")
target_link_libraries(kvsim-scale PRIVATE kv_sim_counted)

if(KV_TESTS)
  kv_compute(sim scale bash ${CMAKE_CURRENT_SOURCE_DIR}/targets.sh $<TARGET_FILE:kvsim-scale>)
  kv_compute(sim scale_all bash ${CMAKE_CURRENT_SOURCE_DIR}/targets.sh $<TARGET_FILE:kvsim-scale> all)
  kv_compute(sim leaders bash ${CMAKE_CURRENT_SOURCE_DIR}/leaders.sh $<TARGET_FILE:kvsim-scale>)
  kv_compute(sim planner bash ${CMAKE_CURRENT_SOURCE_DIR}/planner.sh $<TARGET_FILE:kvsim-scale>)
  kv_compute(sim overload bash ${CMAKE_CURRENT_SOURCE_DIR}/overload.sh $<TARGET_FILE:kvsim-scale> 2000)
  kv_compute(sim overload_lasting bash ${CMAKE_CURRENT_SOURCE_DIR}/overload.sh $<TARGET_FILE:kvsim-scale> 20000)
endif()
