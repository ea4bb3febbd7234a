kv_library(kv_endpoints
  endpoints.c
  endpoints_file.c endpoints_owner.c
  LIBS kv_service_card kv_file kv_base kv_node_config)

# Whoever links it also links a client: kv_client, or a test's own.
kv_library(kv_scout scout.c LIBS kv_base Threads::Threads)

kv_test(unit endpoints
  ${PROJECT_SOURCE_DIR}/tests/unit/endpoints/test_endpoints.c
  LIBS kv_endpoints)
