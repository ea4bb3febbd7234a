kv_core(kv_node_tuner node_tuner.c LIBS kv_base)
kv_library(kv_node_workers node_workers.c LIBS kv_base Threads::Threads)
