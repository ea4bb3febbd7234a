kv_library(kv_monitor_http monitor_http.c LIBS kv_net PkgConfig::MICROHTTPD)
kv_library(kv_monitor monitor.c monitor_paths.c monitor_heavy.c monitor_inspect.c monitor_log.c monitor_metrics.c monitor_page.c monitor_procedures.c monitor_spanning.c monitor_together.c monitor_trace.c
  LIBS kv_monitor_http kv_survey kv_client kv_node kv_command PkgConfig::MICROHTTPD PkgConfig::SODIUM)
