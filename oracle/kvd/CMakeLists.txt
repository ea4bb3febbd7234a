add_subdirectory(monitor)

kv_library(kvd_replica
  replica/admit.c replica/application.c replica/application_host.c replica/audit_entry.c replica/callers.c replica/fetcher.c replica/freeze.c replica/obstacle.c
  replica/first_queues.c replica/first_queues_run.c replica/permit.c replica/read.c replica/report.c replica/state.c replica/state_image.c replica/turns.c
  LIBS kv_node kv_machine kv_calls_host kv_oracle kv_store_lmdb PkgConfig::XXHASH)
kv_library(kvd_offline
  offline/check.c offline/learn.c offline/restore.c offline/salvage.c offline/salvage_gather.c offline/salvage_mend.c
  offline/salvage_collections.c offline/salvage_fill.c offline/salvage_member.c offline/salvage_rows.c offline/salvage_settle.c
  offline/salvage_blobs.c offline/salvage_source.c
  LIBS kvd_replica kv_backup kv_collections kv_log)
kv_library(kv_bft_store bft/bft_batches.c bft/bft_calls.c bft/bft_monitor.c bft/bft_store.c bft/bft_time.c
  LIBS kvd_replica kv_bft_replica kv_bft_state kv_monitor_http)
kv_library(kv_bft_salvage bft/bft_salvage.c LIBS kv_bft_store)

kv_library(kvd_daemon alone.c kvd.c options.c join.c LIBS kvd_offline kv_bft_salvage kv_monitor kv_failpoint kv_survey kv_client)
target_compile_definitions(kvd_daemon PRIVATE KVD_VERSION="${PROJECT_VERSION}")
kv_program(kvd main.c LIBS kvd_daemon kv_lua_process)
install(TARGETS kvd RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
