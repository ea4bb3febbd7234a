kv_core(kv_placement placement_footprint.c placement_passing.c placement_ranges.c placement_tags.c placement_tally.c placement_vote.c LIBS kv_store kv_engine)
kv_test(unit placement_votes ${PROJECT_SOURCE_DIR}/tests/unit/placement/test_votes.c LIBS kv_placement)
kv_test(unit placement_passing ${PROJECT_SOURCE_DIR}/tests/unit/placement/test_passing.c LIBS kv_placement)
