kv_test(unit backup_file test_backup_file.c LIBS kv_backup)
kv_test(unit backup_chain test_backup_chain.c LIBS kv_backup)
