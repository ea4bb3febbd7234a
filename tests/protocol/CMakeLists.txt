# Golden traces: scripted clusters of cores in virtual time. Each test is a readable account of one phase of a protocol.
if(KV_TESTS)
  kv_library(kv_order_cluster order_cluster.c order_cluster_net.c order_cluster_trace.c LIBS kv_order PkgConfig::CMOCKA)
endif()
foreach(test traces recovery latency isolation load)
  kv_test(protocol multicast_${test} ${CMAKE_CURRENT_SOURCE_DIR}/test_multicast_${test}.c LIBS kv_order_cluster)
endforeach()
if(KV_TESTS)
  target_compile_definitions(test_protocol_multicast_latency PRIVATE KV_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
  target_link_libraries(test_protocol_multicast_latency PRIVATE m)
endif()

kv_test(protocol raft_traces test_raft_traces.c LIBS kv_support kv_raft)
