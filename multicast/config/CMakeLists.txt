kv_library(kv_node_config config_yaml.c node_config.c node_init.c LIBS kv_file kv_wire PkgConfig::YAML)
