kv_library(kv_sim_sealed actor.c liar.c shared.c world.c LIBS kv_sim_command kv_sealed PkgConfig::XXHASH)
kv_program(kvsim-sealed main.c LIBS kv_sim_sealed)
kv_plant(kv_planted_sealed planted.cmake LIBS kv_sim_sealed)
kv_program(kvsim-sealed-planted main.c LIBS kv_planted_sealed kv_sim_sealed)
target_compile_definitions(kvsim-sealed-planted PRIVATE HAS_PLANTED)

foreach(kind process machine)
  add_test(NAME sim.sealed.${kind} COMMAND kvsim-sealed --${kind} --seeds 400 --first 1)
  set_tests_properties(sim.sealed.${kind} PROPERTIES LABELS sim TIMEOUT 600)
endforeach()

add_test(NAME sim.sealed.mutants COMMAND kvsim-sealed-planted --all-planted --first 1)
set_tests_properties(sim.sealed.mutants PROPERTIES LABELS "sim;long" TIMEOUT 3600)
