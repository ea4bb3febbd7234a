kv_core(kv_calls calls_batch.c calls_callers.c calls_check.c calls_closer.c calls_marks.c calls_pace.c calls_result.c
  calls_table.c calls_window.c LIBS kv_engine kv_turns PkgConfig::SODIUM PkgConfig::XXHASH)
kv_core(kv_calls_imports calls_imports.c LIBS kv_base)
kv_core(kv_lua_frame lua/lua_frame.c LIBS kv_wire)
kv_library(kv_calls_host calls_ahead.c calls_crash.c calls_finding.c calls_first.c calls_host.c calls_inside.c calls_list.c calls_modules.c
  calls_notes.c calls_probe.c calls_process.c calls_programs.c calls_receipt.c calls_run.c calls_scripts.c
  calls_crashes.c
  LIBS kv_calls kv_lua_frame kv_calls_imports kv_turns_runner kv_file kv_resources PkgConfig::SODIUM ${CMAKE_DL_LIBS})

# Only kvd's main links this, because kvgate has Lua 5.1, with the same names.
pkg_search_module(LUA54 IMPORTED_TARGET GLOBAL lua5.4 lua-5.4 lua54)
if(NOT LUA54_FOUND) # as in Fedora
  pkg_check_modules(LUA54 IMPORTED_TARGET GLOBAL lua>=5.4 lua<5.5)
endif()
if(LUA54_FOUND AND SECCOMP_FOUND)
  kv_library(kv_lua_json lua/lua_json_read.c lua/lua_json_write.c LIBS kv_base PkgConfig::LUA54 m)
  kv_library(kv_lua_process lua/lua_heap.c lua/lua_kv.c lua/lua_process.c lua/lua_program.c
    lua/lua_rows.c LIBS kv_lua_frame kv_lua_json kv_sandbox PkgConfig::XXHASH)
else()
  if(KV_PROGRAMS)
    kv_leave_out("Lua procedures" "the development files of Lua 5.4 and libseccomp 2.5 or later")
  endif()
  kv_library(kv_lua_process lua/lua_absent.c LIBS kv_lua_frame)
endif()

# Files of procedures find these tables in the program that loads them (kv_procedure.h).
target_link_options(kv_calls_host INTERFACE LINKER:--export-dynamic-symbol=kv_needs_version_0_11
  LINKER:--export-dynamic-symbol=kv_needs_version_0_12)
if(KV_SANITIZE)
  set_source_files_properties(calls_modules.c PROPERTIES COMPILE_DEFINITIONS KV_SANITIZED)
endif()
install(FILES kv_procedure.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})

# kv_procedures(NAME SOURCE): bin/procedures/NAME.so.
function(kv_procedures name source)
  add_library(procedures_${name} MODULE ${source})
  target_link_libraries(procedures_${name} PRIVATE kv_flags)
  target_include_directories(procedures_${name} PRIVATE ${PROJECT_SOURCE_DIR}/partition/calls)
  if(KV_COVERAGE) # libgcov reads the environment and writes files.
    target_link_options(procedures_${name} PRIVATE LINKER:--defsym=kv_allows_imports=kv_procedures_1)
  endif()
  set_target_properties(procedures_${name} PROPERTIES
    PREFIX "" OUTPUT_NAME ${name} LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin/procedures)
endfunction()
