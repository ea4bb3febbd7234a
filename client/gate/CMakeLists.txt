kv_core(gate_admission admission/admission.c admission/window.c LIBS kv_base)
kv_core(gate_feeds feeds/feeds.c LIBS kv_command kv_base PkgConfig::XXHASH)

# The protocol and its commands: no I/O, no clock, no client.
kv_library(gate_redis
  redis/commands/algebra.c redis/commands/bind.c redis/commands/bits.c redis/commands/call.c redis/commands/collections.c redis/commands/hashes.c
  redis/commands/keys.c redis/commands/lcs.c redis/commands/lists.c redis/commands/messages.c redis/commands/pattern.c
  redis/commands/pops.c redis/commands/ranges.c redis/commands/reply.c redis/commands/request.c redis/commands/sets.c
  redis/commands/sorted.c redis/commands/streams.c redis/commands/strings.c redis/commands/view.c
  redis/commands/group.c redis/commands/groups.c redis/commands/xinfo.c redis/commands/xread.c
  LIBS kv_collections kv_base kv_wire PkgConfig::XXHASH m)

pkg_search_module(LUA51 IMPORTED_TARGET lua5.1 lua-5.1 lua51)
find_library(KV_EV_LIBRARY ev)
set(results LUA51_FOUND SECCOMP_FOUND KV_EV_LIBRARY)
set(names "Lua 5.1" "libseccomp 2.5 or later" libev)
set(missing "")
foreach(result name IN ZIP_LISTS results names)
  if(NOT ${result})
    list(APPEND missing ${name})
  endif()
endforeach()
if(missing)
  list(JOIN missing " and " missing)
  kv_leave_out("the Redis and HTTP gateway (kvgate)" "the development files of ${missing}")
  return()
endif()

# Debian has Lua's modules as libraries. Elsewhere the file that `require` would load is linked by its
# full path, so that nothing is searched for when the gateway runs.
find_library(KV_LUA_CJSON NAMES lua5.1-cjson cjson.so PATH_SUFFIXES lua/5.1)
find_library(KV_LUA_BIT NAMES lua5.1-bitop bit.so PATH_SUFFIXES lua/5.1)
set(lua_modules "")
foreach(module cjson bit)
  string(TOUPPER ${module} upper)
  if(KV_LUA_${upper} MATCHES "/${module}[.]so$") # CMake would turn a file without a soname into -lNAME
    list(APPEND lua_modules -Wl,${KV_LUA_${upper}})
  elseif(KV_LUA_${upper})
    list(APPEND lua_modules ${KV_LUA_${upper}})
  else()
    kv_leave_out("'${module}' in Redis scripts" "that module for Lua 5.1 (lua/5.1/${module}.so)")
    set_property(SOURCE redis/scripts/process.c APPEND PROPERTY COMPILE_DEFINITIONS GATE_WITHOUT_${upper})
  endif()
endforeach()

# The program contains the console, as the rows of a table in http_console.c.
file(GLOB console_files CONFIGURE_DEPENDS http/console/*.html http/console/*.css http/console/*.js)
set(type.html text/html)
set(type.css text/css)
set(type.js text/javascript)
set(rows "")
foreach(path ${console_files})
  cmake_path(GET path FILENAME file)
  cmake_path(GET path EXTENSION LAST_ONLY ending)
  string(REPLACE index.html "" name ${file})
  string(APPEND rows "{\"/console/${name}\", \"${type${ending}}; charset=utf-8\", (const uint8_t[]){\n#embed <${file}>\n, 0}},\n")
endforeach()
file(CONFIGURE OUTPUT console.inc CONTENT "${rows}")
set_property(SOURCE http/http_console.c PROPERTY COMPILE_OPTIONS --embed-dir=${CMAKE_CURRENT_SOURCE_DIR}/http/console)

kv_library(gate_servers
  access/account.c access/address.c access/budget.c access/caller.c access/claims.c access/probe.c access/reach.c access/shared.c access/source.c access/tls.c access/withdrawal.c zeromq/zeromq.c zeromq/zeromq_backlog.c zeromq/zeromq_watch.c
  redis/batch/bundle.c redis/batch/commit.c redis/batch/counting.c redis/batch/direct.c redis/batch/failure.c redis/batch/fetch.c redis/batch/trail.c
  redis/batch/priority.c redis/batch/queue.c redis/batch/round.c
  redis/batch/cursors.c redis/batch/listing.c redis/batch/recent.c redis/batch/room.c redis/batch/script.c redis/batch/task.c redis/batch/watched.c
  redis/scripts/cmsgpack.c redis/scripts/pool.c redis/scripts/process.c redis/scripts/struct.c redis/scripts/values.c
  redis/server/key_counts.c redis/server/lending.c redis/server/pubsub.c redis/server/read_keys.c redis/server/relay.c redis/server/scripts.c redis/server/sweeper.c redis/server/switches.c redis/server/waiters.c redis/server/wide.c
  redis/server/backlog.c redis/server/channels.c redis/server/closing.c redis/server/connection.c redis/server/server.c redis/server/jobs.c redis/server/greeting.c
  redis/server/keyspace.c redis/server/procedures.c redis/server/info.c redis/server/sentinel.c redis/server/session.c redis/server/tracking.c redis/server/tracking_own.c
  http/http.c http/http_connections.c http/http_console.c http/http_exchange.c http/http_head.c http/http_health.c http/http_keys.c http/http_lines.c http/http_ranges.c http/http_writer.c
  http/http_locks.c http/http_once.c http/http_programs.c http/http_tags.c http/http_turns.c http/http_watch.c http/hub.c http/outlet.c
  LIBS gate_admission gate_feeds gate_redis kv_endpoints kv_file kv_request kv_scout kv_survey kv_client PkgConfig::GNUTLS PkgConfig::SODIUM
  ${lua_modules} PkgConfig::LUA51 kv_sandbox kv_msgpack PkgConfig::MICROHTTPD PkgConfig::XXHASH PkgConfig::ZMQ ${KV_EV_LIBRARY} Threads::Threads)
target_compile_definitions(gate_servers PUBLIC GATE_VERSION="${PROJECT_VERSION}")
target_include_directories(gate_servers PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
if(MICROHTTPD_VERSION VERSION_LESS 0.9.74) # as in RHEL 9
  target_compile_definitions(gate_servers PRIVATE MHD_HTTP_CONTENT_TOO_LARGE=413 MHD_HTTP_UNPROCESSABLE_CONTENT=422)
endif()

kv_program(kvgate main.c LIBS gate_servers kv_resources)
install(TARGETS kvgate RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
