foreach(test exactly_once sessions model state)
  kv_test(unit engine_${test} test_${test}.c
    model.c LIBS kv_support kv_machine kv_engine)
endforeach()
kv_test(unit engine_workers test_workers.c mill_cluster.c LIBS kv_support kv_machine kv_engine kv_node_workers)
kv_test(unit engine_timeline test_timeline.c ${PROJECT_SOURCE_DIR}/docs/examples/timeline.c mill_cluster.c LIBS kv_support kv_engine kv_node_workers)
