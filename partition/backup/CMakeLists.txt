kv_library(kv_backup backup_file.c backup_writer.c backup_chain.c backup_increment.c LIBS kv_file PkgConfig::XXHASH)
kv_test(unit backup_file ${PROJECT_SOURCE_DIR}/tests/unit/backup/test_backup_file.c LIBS kv_backup)
kv_test(unit backup_chain ${PROJECT_SOURCE_DIR}/tests/unit/backup/test_backup_chain.c LIBS kv_backup)
