kv_library(kv_endpoints
  endpoints.c
  endpoints_file.c endpoints_owner.c
  LIBS kv_service_card kv_file kv_base kv_node_config)

kv_test(unit endpoints
  ${PROJECT_SOURCE_DIR}/tests/unit/endpoints/test_endpoints.c
  LIBS kv_endpoints)
