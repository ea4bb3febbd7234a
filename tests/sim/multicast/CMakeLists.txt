set(multicast_sources parameters.c checks.c check_sequence.c check_log.c check_facts.c check_liveness.c
  network.c node.c member.c snapshot.c client.c faults.c run.c multicast_main.c)
kv_library(kv_multicast_sim ${multicast_sources} LIBS kv_sim_command kv_order kv_wire)

# `kvsim multicast ...` is dispatched in kvsim_main.c, which kvsim-mutants is made of, too.
foreach(program kvsim kvsim-mutants)
  if(TARGET ${program})
    target_link_libraries(${program} PRIVATE kv_multicast_sim)
  endif()
endforeach()

# kvsim-multicast-mutants: the same on copies of the cores with planted bugs (mutants.cmake).
kv_plant(kv_planted_multicast mutants.cmake LIBS kv_sim_command kv_order kv_wire)
kv_program(kvsim-multicast-mutants mutants_main.c multicast_main.c LIBS kv_planted_multicast kv_multicast_sim)
target_compile_definitions(kvsim-multicast-mutants PRIVATE MULTICAST_MUTANTS)

# Seeds are fixed here, so that a test fails for everybody or for nobody; only the soak takes fresh ones.
if(KV_TESTS)
  kv_compute(sim multicast kvsim multicast --seeds 3000 --first 1 --jobs 2)
  kv_compute(sim fresh.multicast kvsim multicast --seeds 3000 --jobs 2)
  kv_compute(sim multicast_replay ${CMAKE_CURRENT_SOURCE_DIR}/replay.sh $<TARGET_FILE:kvsim-multicast-mutants>)
  kv_compute(sim multicast_mutants kvsim-multicast-mutants --all-planted --first 1 --jobs 2)
  kv_compute(sim multicast_mutants_rare kvsim-multicast-mutants --all-planted --long --first 1 --jobs 2)
  kv_compute(sim multicast_profiles ${CMAKE_CURRENT_SOURCE_DIR}/profiles.sh
    $<TARGET_FILE:kvsim-multicast-mutants>)
endif()
