kv_library(kv_node_config config_yaml.c node_config.c LIBS kv_wire PkgConfig::YAML)

kv_test(unit node_config ${PROJECT_SOURCE_DIR}/tests/unit/node/test_node_config.c LIBS kv_node_config)
