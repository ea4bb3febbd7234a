kv_core(kv_calls calls_batch.c calls_closer.c calls_pace.c calls_table.c calls_window.c
  LIBS kv_engine kv_turns PkgConfig::XXHASH)
kv_core(kv_calls_imports calls_imports.c LIBS kv_base)
kv_core(kv_lua_frame lua/lua_frame.c LIBS kv_wire)
kv_library(kv_calls_host calls_ahead.c calls_crash.c calls_host.c calls_inside.c calls_list.c calls_modules.c
  calls_notes.c calls_probe.c calls_process.c calls_programs.c calls_run.c calls_scripts.c calls_strikes.c
  LIBS kv_calls kv_lua_frame kv_calls_imports kv_turns_runner kv_file kv_resources ${CMAKE_DL_LIBS})
# Files of procedures find this table in the program that loads them (kv_procedure.h).
target_link_options(kv_calls_host INTERFACE LINKER:--export-dynamic-symbol=kv_needs_version_0_11)
if(KV_SANITIZE)
  set_source_files_properties(calls_modules.c PROPERTIES COMPILE_DEFINITIONS KV_SANITIZED)
endif()
install(FILES kv_procedure.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})

# kv_procedures(NAME SOURCE): bin/procedures/NAME.so.
function(kv_procedures name source)
  add_library(procedures_${name} MODULE ${source})
  target_link_libraries(procedures_${name} PRIVATE kv_flags)
  target_include_directories(procedures_${name} PRIVATE ${PROJECT_SOURCE_DIR}/partition/calls)
  set_target_properties(procedures_${name} PROPERTIES
    PREFIX "" OUTPUT_NAME ${name} LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin/procedures)
endfunction()
