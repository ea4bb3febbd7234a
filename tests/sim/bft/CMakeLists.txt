kv_library(kv_sim_bft actor.c liar.c shared.c world.c LIBS kv_sim_command kv_bft PkgConfig::XXHASH)
kv_program(kvsim-bft main.c LIBS kv_sim_bft)
kv_plant(kv_planted_bft planted.cmake LIBS kv_sim_bft)
kv_program(kvsim-bft-planted main.c LIBS kv_planted_bft kv_sim_bft)
target_compile_definitions(kvsim-bft-planted PRIVATE HAS_PLANTED)

foreach(kind process machine)
  kv_compute(sim bft_core.${kind} kvsim-bft --${kind} --seeds 400 --first 1)
  kv_compute(sim fresh.bft_${kind} kvsim-bft --${kind} --seeds 2000)
endforeach()

kv_compute(sim bft_core.mutants kvsim-bft-planted --all-planted --first 1)
