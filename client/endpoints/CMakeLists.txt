kv_library(kv_endpoints
  endpoints.c
  endpoints_file.c endpoints_owner.c
  LIBS kv_service_client_file kv_file kv_base kv_node_config)

# Whoever links it also links a client: kv_client, or a test's own.
kv_library(kv_scout scout.c LIBS kv_base Threads::Threads)
