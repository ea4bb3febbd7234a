# Fixtures that tests of several folders share.
kv_library(kv_support
  command_random.c file_io_fault.c fixture.c memory_base.c memory_checkpoint.c wire_equal.c wire_forge.c wire_random.c
  LIBS kv_machine kv_file Threads::Threads)
if(KV_TESTS)
  target_sources(kv_support PRIVATE lmdb_fixture.c raft_cluster.c raft_cluster_check.c)
  target_link_libraries(kv_support PUBLIC kv_raft kv_store_lmdb PkgConfig::CMOCKA)
endif()
