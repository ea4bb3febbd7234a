# kv_multicast: the public interface multicast/multicast.h, for services other than the key-value store.
kv_library(kv_multicast api_answers.c api_calls.c api_checkpoints.c api_client.c api_connection.c api_server.c LIBS kv_node kv_turns_runner)

# For other projects: the header and the code, without this project's warnings and definitions.
add_library(kv_multicast_public INTERFACE)
target_include_directories(kv_multicast_public INTERFACE ${PROJECT_SOURCE_DIR})
target_link_libraries(kv_multicast_public INTERFACE $<LINK_ONLY:kv_multicast>)
add_library(kv::multicast ALIAS kv_multicast_public)
