# Whoever links it brings a client: the tests of kvctl have their own.
kv_library(kv_mirror batch.c copy.c drift.c follow.c mirror.c plan.c position.c programs.c users.c promote.c
  protections.c receipts.c settings.c word.c write_receipts.c
  LIBS kv_base kv_collections kv_command kv_cursor kv_format kv_merge kv_turns PkgConfig::XXHASH)
