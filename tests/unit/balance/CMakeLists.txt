kv_test(unit balance_plan test_plan.c tenants.c LIBS kv_balance)
kv_test(unit balance_days test_days.c tenants.c LIBS kv_balance)
kv_test(unit balance_weigh test_weigh.c LIBS kv_command)
kv_test(unit balance_stems test_stems.c LIBS kv_balance m)
