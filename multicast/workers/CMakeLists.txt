kv_core(kv_node_tuner node_tuner.c LIBS kv_base)
kv_library(kv_node_workers node_workers.c LIBS kv_base Threads::Threads)

kv_test(unit node_tuner ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_tuner.c LIBS kv_node_tuner)
kv_test(unit node_workers ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_workers.c LIBS kv_node_workers)
