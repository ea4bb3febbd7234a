kv_library(kv_backup backup_blocks.c backup_chain.c backup_cipher.c backup_file.c backup_increment.c
  backup_key.c backup_progress.c backup_writer.c
  LIBS kv_file kv_wire PkgConfig::SODIUM PkgConfig::XXHASH)
