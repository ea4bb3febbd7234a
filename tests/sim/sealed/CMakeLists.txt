kv_program(kvsim-sealed actor.c liar.c main.c shared.c world.c LIBS kv_sealed PkgConfig::XXHASH)
foreach(kind process machine)
  add_test(NAME sim.sealed.${kind} COMMAND kvsim-sealed ${kind} 1 400)
  set_tests_properties(sim.sealed.${kind} PROPERTIES LABELS sim TIMEOUT 600)
endforeach()

add_test(NAME sim.sealed.mutants
  COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/mutants.py ${CMAKE_C_COMPILER} ${CMAKE_CURRENT_BINARY_DIR}/mutants)
set_tests_properties(sim.sealed.mutants PROPERTIES LABELS "sim;long" TIMEOUT 3600)
