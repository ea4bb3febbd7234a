kv_test(unit mirror test_mirror.c fake_sites.c LIBS kv_mirror)
