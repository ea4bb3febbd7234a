# Generators, measures and reports: no client, no thread.
kv_library(kv_bench_model
  load/acknowledged.c
  load/arrivals.c
  load/faults.c
  load/generator_exponential.c
  load/generator_hash.c
  load/generator_hotspot.c
  load/generator_latest.c
  load/generator_lengths.c
  load/generator_scrambled.c
  load/generator_zipfian.c
  load/histogram.c
  load/interrupt.c
  report/host.c
  load/keys.c
  load/option_table.c
  load/options.c
  report/page.c
  load/parse.c
  load/properties.c
  report/plot.c
  report/report_json.c
  report/report_plain.c
  load/search.c
  load/series.c
  load/timeline.c
  load/workload.c
  load/ycsb.c
  LIBS kv_base kv_format PkgConfig::JANSSON m)
target_compile_definitions(kv_bench_model PUBLIC BENCH_VERSION="${PROJECT_VERSION}")

# A checker of histories, for the bank and for the simulator.
kv_library(kv_strict_order apps/strict_order.c LIBS kv_base)

# The bank's ledger.
kv_library(kv_bank_model apps/bank_ledger.c LIBS kv_strict_order kv_bench_model)

# What the counter and chirper check.
kv_library(kv_service_model apps/chirper_graph.c apps/chirper_timeline.c apps/counter_check.c apps/service_options.c apps/service_report.c
  LIBS kv_bench_model)

# The loop itself, on client/lib/kv.h: linked with kv_client in kvbench, with a scripted client in its tests.
kv_library(kv_bench_loop
  load/connections.c
  load/faults_run.c
  drivers/driver_kv.c
  load/run.c
  load/usage.c
  load/value.c
  load/worker.c
  LIBS kv_bench_model Threads::Threads)

# Other systems, if their client libraries are there.
pkg_check_modules(HIREDIS IMPORTED_TARGET hiredis>=0.14)
find_library(KV_ZOOKEEPER_LIBRARY zookeeper_st)
find_path(KV_ZOOKEEPER_INCLUDE zookeeper/zookeeper.h)
kv_library(kv_bench_drivers drivers/drivers.c drivers/driver_http.c drivers/http_messages.c LIBS kv_bench_loop)
if(HIREDIS_FOUND)
  target_sources(kv_bench_drivers PRIVATE drivers/driver_redis.c)
  target_compile_definitions(kv_bench_drivers PRIVATE KV_BENCH_REDIS)
  target_link_libraries(kv_bench_drivers PUBLIC PkgConfig::HIREDIS)
endif()
pkg_check_modules(NGHTTP2 IMPORTED_TARGET libnghttp2>=1.43)
if(NGHTTP2_FOUND)
  target_sources(kv_bench_drivers PRIVATE drivers/driver_etcd.c drivers/etcd_transfer.c drivers/protobuf.c)
  target_compile_definitions(kv_bench_drivers PRIVATE KV_BENCH_ETCD)
  target_link_libraries(kv_bench_drivers PUBLIC PkgConfig::NGHTTP2)
endif()
if(KV_ZOOKEEPER_LIBRARY AND KV_ZOOKEEPER_INCLUDE)
  target_sources(kv_bench_drivers PRIVATE drivers/driver_zookeeper.c)
  target_compile_definitions(kv_bench_drivers PRIVATE KV_BENCH_ZOOKEEPER)
  target_link_libraries(kv_bench_drivers PUBLIC ${KV_ZOOKEEPER_LIBRARY})
endif()

# The order-entry workload. Only scripts/tpcc.py compiles tpcc/store_postgres.c.
kv_library(kv_tpcc
  tpcc/check.c tpcc/command.c tpcc/draw.c tpcc/load.c tpcc/report.c tpcc/store_kv.c tpcc/tables.c
  tpcc/terminals.c tpcc/transactions.c tpcc/tx.c
  LIBS kv_bench_model kv_endpoints kv_client kv_file PkgConfig::XXHASH Threads::Threads)
kv_procedures(tpcc tpcc/procedures.c)
target_sources(procedures_tpcc PRIVATE tpcc/tables.c tpcc/transactions.c tpcc/tx.c ../multicast/base/assert.c)
set_target_properties(procedures_tpcc PROPERTIES C_VISIBILITY_PRESET hidden)
add_dependencies(kv_tpcc procedures_tpcc)
install(TARGETS procedures_tpcc LIBRARY DESTINATION lib/kv/procedures) # where kvbench looks for it

kv_program(kvbench main.c apps/bank.c apps/chirper.c apps/counter.c apps/placement.c apps/service_run.c LIBS kv_tpcc kv_service_model kv_bank_model kv_bench_drivers kv_bench_loop kv_endpoints kv_client)
install(TARGETS kvbench RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})

# The scripts preload this to imitate many machines.
add_library(slow_cores MODULE scripts/slow_cores.c)
target_link_libraries(slow_cores PRIVATE kv_flags ${CMAKE_DL_LIBS})
set_target_properties(slow_cores PROPERTIES PREFIX "")

# The cores and codecs of a put or a get, for counting instructions (budget.sh).
kv_program(kvbudget micro/budget.c LIBS kv_client_core kv_node kv_machine)

kv_program(kvcaller micro/caller.c LIBS kv_client kv_base)

kv_program(kvcalls micro/calls.c LIBS kv_client m)
kv_procedures(work micro/calls_work.c)
add_library(many_cores MODULE micro/many_cores.c)
target_link_libraries(many_cores PRIVATE kv_flags)
set_target_properties(many_cores PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
