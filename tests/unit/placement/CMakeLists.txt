kv_test(unit placement_votes test_votes.c LIBS kv_placement)
kv_test(unit placement_passing test_passing.c LIBS kv_placement)
