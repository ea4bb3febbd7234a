kv_test(unit kvd_check test_check.c LIBS kvd_offline)
kv_test(unit kvd_state_image test_state_image.c LIBS kvd_replica)
kv_test(unit kvd_application test_application.c LIBS kv_support kvd_replica)
kv_test(unit kvd_state test_state.c LIBS kvd_replica)
