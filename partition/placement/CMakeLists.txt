kv_core(kv_placement placement_footprint.c placement_passing.c placement_prune.c placement_ranges.c placement_splits.c placement_tags.c placement_tally.c placement_vote.c LIBS kv_store kv_engine)
