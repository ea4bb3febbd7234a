kv_library(kv_backup backup_file.c backup_writer.c backup_chain.c backup_increment.c LIBS kv_file PkgConfig::XXHASH)
