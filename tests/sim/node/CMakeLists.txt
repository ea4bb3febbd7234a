# kvsim-node: the product's own objects on a simulated operating system (docs/internals/simulator.md).
set(sources ${KV_SIM_OS} procedures.c world.c hosts.c check_nodes.c clocks.c faults.c
  record.c workload.c clients.c operator.c operator_nodes.c operator_backups.c operator_return.c
  operator_actions.c operator_isolation.c operator_planner.c operator_zones.c outage.c pipeline.c expiry.c large.c limits.c serial.c transactions.c)
list(APPEND sources serial_search.c watched.c backups.c operator_minority.c shared.c overload.c slices.c operator_locks.c splits.c ordered.c ordered_copy.c os_sockets.c bft_hosts.c bft_operator.c)
list(APPEND sources attempts.c provoked.c provoked_bundles.c provoked_feed.c provoked_freeze.c provoked_placement.c provoked_sessions.c ../history/historian.c)
foreach(name garbage gateways isolation libc loop model requests run scripts session streams watchers)
  list(APPEND sources ../gate/${name}.c)
endforeach()
add_library(kv_sim_node OBJECT ${sources})
kv_simulated(kv_sim_node ${sources}
  LIBS gate_servers kv_counter_program kvctl_commands kvd_daemon kv_scout kv_survey kv_client kv_sim)

# These objects take the place of those in the libraries (sizes.h).
set(resized node/storage/node_catch_up.c raft/raft_replicate.c bft/core/bft_fetch.c
  bft/replica/replica_image.c bft/replica/replica_requests.c)
list(TRANSFORM resized PREPEND ${PROJECT_SOURCE_DIR}/multicast/)
add_library(kv_sim_resized OBJECT ${resized})
target_link_libraries(kv_sim_resized PRIVATE kv_flags kvd_daemon)
target_compile_options(kv_sim_resized PRIVATE -include tests/sim/node/sizes.h)

kv_program(kvsim-node main.c LIBS kv_sim_resized kv_sim_node)

# The same with its own planted bugs, and with those of the core simulator (`make sim-cores`).
kv_plant(kv_planted_node planted.cmake LIBS kvctl_commands kvd_daemon)
kv_plant(kv_planted_gate ../gate/planted.cmake LIBS kvctl_commands gate_servers)
kv_program(kvsim-node-planted main.c LIBS kv_planted_node kv_planted_gate kv_sim_resized kv_sim_node)
# A resized source may also have a planted copy, which comes first.
target_link_options(kvsim-node-planted PRIVATE -Wl,--allow-multiple-definition)
target_compile_definitions(kvsim-node-planted PRIVATE PLANTED_IN_NODE)
kv_program(kvsim-node-mutants main.c LIBS kv_planted_cores kv_sim_node)
target_compile_definitions(kvsim-node-mutants PRIVATE PLANTED_IN_CORES)

# The seeds are fixed, so that a test fails for everybody or for nobody; only the soak takes fresh ones. One real thread has no races.
if(KV_TESTS AND NOT KV_SANITIZE MATCHES thread)
  kv_compute(sim node_few kvsim-node --seeds 10 --first 1)
  kv_compute(sim node_fresh kvsim-node --seeds 100)
  foreach(profile transactions backups catch-up ordered gateways bft splits slices with-bundles with-history)
    kv_compute(sim node_few.${profile} kvsim-node --${profile} --seeds 2 --first 1001)
    kv_compute(sim node_fresh.${profile} kvsim-node --${profile} --seeds 40)
  endforeach()
  kv_compute(sim node_fresh.with-actions kvsim-node --with-actions --seeds 40)
  kv_compute(sim node_more kvsim-node --seeds 70 --first 11)
  kv_compute(sim node_slices kvsim-node --slices --seeds 20 --first 1)
  kv_compute(sim log_alone ${CMAKE_CURRENT_SOURCE_DIR}/log_alone.sh)
  kv_compute(sim catch_up kvsim-node --catch-up --seeds 20 --first 1 --counts)
  # In this scenario, the log outgrows --log-mib-max during each transfer over the slow link.
  kv_compute(sim catch_up_overrun kvsim-node --catch-up --with-history --seed 910310019)
  kv_compute(sim node kvsim-node --seeds 100 --first 81 --counts)
  kv_compute(sim node_planted kvsim-node-planted --all-planted --first 1)
  kv_compute(sim transactions kvsim-node --transactions --seeds 60 --first 1)
  kv_compute(sim transactions_planted kvsim-node-planted --transactions --all-planted --seeds 100 --first 1)
  kv_compute(sim gateways kvsim-node --gateways --seeds 25 --first 1 --counts)
  kv_compute(sim gateways_planted kvsim-node-planted --gateways --all-planted --seeds 100 --first 1)
  kv_compute(sim bft kvsim-node --bft --seeds 24 --first 1 --counts)
  kv_compute(sim bft_planted kvsim-node-planted --bft --all-planted --first 1)
  kv_compute(sim backups kvsim-node --backups --seeds 20 --first 1 --counts)
  kv_compute(sim backups_planted kvsim-node-planted --backups --all-planted --first 1)
  kv_compute(sim node_splits kvsim-node --splits --seeds 20 --first 1 --counts)
  kv_compute(sim node_splits_planted kvsim-node-planted --splits --all-planted --first 1)
  kv_compute(sim with_splits.cluster kvsim-node --with-splits --seeds 20 --first 1 --counts)
  foreach(profile transactions backups catch-up ordered gateways)
    kv_compute(sim with_splits.${profile} kvsim-node --${profile} --with-splits --seeds 5 --first 1)
  endforeach()
  foreach(profile cluster transactions backups catch-up ordered gateways splits)
    kv_compute(sim with_history.${profile} kvsim-node --${profile} --with-history --seeds 20 --counts)
  endforeach()
  kv_compute(sim node_fresh.provoked kvsim-node --provoked --seeds 40)
  kv_compute(sim provoked kvsim-node --provoked --seeds 20 --first 1 --counts)
  kv_compute(sim provoked_planted kvsim-node-planted --provoked --all-planted --first 1)
  kv_compute(sim node_fresh.clocks kvsim-node --clocks --seeds 200)
  kv_compute(sim clocks kvsim-node --clocks --seeds 20 --first 1 --counts)
  kv_compute(sim clocks_planted kvsim-node-planted --clocks --all-planted --first 1)
  kv_compute(sim ordered kvsim-node --ordered --seeds 30 --first 1 --counts)
  kv_compute(sim ordered_planted kvsim-node-planted --ordered --all-planted --first 1)
  foreach(profile transactions gateways) # also the bugs that may need more than 100 seeds
    kv_compute(sim ${profile}_planted_rare kvsim-node-planted --${profile} --all-planted --first 1 --jobs 2)
  endforeach()
  kv_compute(sim easy_planted bash ${CMAKE_CURRENT_SOURCE_DIR}/easy.sh $<TARGET_FILE:kvsim-node-planted>)
  set(profiles cluster transactions gateways ordered backups splits bft)
  set(share_counts 6 3 4 2 1 1 1) # so that a share takes less than five minutes
  foreach(profile shares IN ZIP_LISTS profiles share_counts)
    math(EXPR last "${shares} - 1")
    foreach(share RANGE ${last})
      kv_compute(sim unaided.${profile}.${share} kvsim-node-planted --${profile} --all-planted --no-leads
        --first 1 --share ${share}/${shares})
    endforeach()
  endforeach()
  kv_compute(sim node_same_trace bash ${CMAKE_CURRENT_SOURCE_DIR}/same_trace.sh)
  set(simulated kv_base kv_file kv_log kv_node kv_node_config kv_node_workers kv_store_lmdb kv_calls_host kv_backup kvd_replica kvd_offline
    kvd_daemon kv_client kv_survey kv_bft_replica kv_bft_store kv_counter_program)
  list(TRANSFORM simulated REPLACE ".+" "$<TARGET_FILE:\\0>")
  kv_compute(sim node_imports bash ${CMAKE_CURRENT_SOURCE_DIR}/imports.sh ${simulated} ${KV_LMDB_ARCHIVE})
endif()
