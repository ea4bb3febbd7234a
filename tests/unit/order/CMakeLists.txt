kv_test(unit order test_order.c LIBS kv_order)
kv_test(unit order_groups test_order_groups.c LIBS kv_order)
kv_test(unit order_sessions test_order_sessions.c LIBS kv_order)
kv_test(unit round_trip test_round_trip.c LIBS kv_base)
