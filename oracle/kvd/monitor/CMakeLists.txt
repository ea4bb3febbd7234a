# The page is part of the program.
foreach(file index.html page.css page.js)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS page/${file})
  file(READ page/${file} bytes HEX)
  string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${bytes}")
  file(GENERATE OUTPUT ${file}.inc CONTENT "\"${bytes}\"\n")
endforeach()

kv_library(kv_monitor_http monitor_http.c LIBS kv_net PkgConfig::MICROHTTPD)
kv_library(kv_monitor monitor.c monitor_paths.c monitor_heavy.c monitor_inspect.c monitor_log.c monitor_metrics.c monitor_page.c monitor_procedures.c monitor_trace.c
  LIBS kv_monitor_http kv_survey kv_client kv_node kv_command PkgConfig::MICROHTTPD PkgConfig::SODIUM)
target_include_directories(kv_monitor PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
