# All mechanics of the build: the lists in the directories stay short.
#
#   kv_core(NAME sources... LIBS ...)     a pure core: links to other cores only; its symbols are tested for purity
#   kv_library(NAME sources... LIBS ...)  a library that may do I/O
#   kv_program(NAME sources... LIBS ...)  an executable in build/bin
#   kv_test(RING NAME sources... LIBS ...) a cmocka program, run by ctest as RING.NAME with label RING
#   kv_fuzzer(NAME sources... LIBS ...)   a libFuzzer program (clang and KV_FUZZ=ON only)
#   kv_script(RING NAME SCRIPT [ARGS ...] [ENV ...] [TIMEOUT s])  a test in bash, with the programs in KV_BIN; exit status 77: skipped
#   kv_python(RING NAME MODULE ...)       the same for a module or class of Python's unittest
#   kv_compute(RING NAME PROGRAM args...) a test or build that waits for no timer; one runs for each core
#   kv_label(LABEL tests...)              one more label; CONTRIBUTING.md says what each label means
#   kv_leave_out(PART NEEDED)             says that a part is not built; an error with KV_COMPLETE
#
# Each test also gets its tier in tests/tiers.txt as a label.

add_library(kv_flags INTERFACE)
target_compile_definitions(kv_flags INTERFACE _GNU_SOURCE)
target_include_directories(kv_flags INTERFACE ${PROJECT_SOURCE_DIR})
target_compile_options(kv_flags INTERFACE
  -Wall -Wextra -Wconversion -Wshadow -Wswitch-enum -Wstrict-prototypes -Wmissing-prototypes
  -Wpointer-arith -Wundef -Wvla -fno-strict-aliasing
  -fno-semantic-interposition) # else gcc inlines no function of a library that is not static
if(KV_WERROR) # a warning of a future compiler must not stop a user's build
  target_compile_options(kv_flags INTERFACE -Werror)
endif()
if(KV_SANITIZE)
  # Instrumented code misleads gcc's flow analysis about these: plain builds are their judges.
  target_compile_options(kv_flags INTERFACE "$<$<C_COMPILER_ID:GNU>:-Wno-restrict;-Wno-format-truncation;-Wno-maybe-uninitialized;-Wno-array-bounds>")
  target_compile_options(kv_flags INTERFACE -fsanitize=${KV_SANITIZE} -fno-omit-frame-pointer
    -fno-sanitize-recover=all)
  target_link_options(kv_flags INTERFACE -fsanitize=${KV_SANITIZE})
endif()
# A memory error that the tests have missed should end the process, and not run an intruder's code.
# Sanitizers make these checks themselves. glibc fortifies only optimized code, and another project
# that includes this one chooses its own level.
if(NOT KV_SANITIZE)
  target_compile_options(kv_flags INTERFACE -fstack-protector-strong -fstack-clash-protection)
  target_link_options(kv_flags INTERFACE -Wl,-z,relro,-z,now)
  set(optimized "$<AND:$<CONFIG:Release,RelWithDebInfo,MinSizeRel>,$<NOT:$<BOOL:$<TARGET_PROPERTY:KV_UNOPTIMIZED>>>>")
  if(PROJECT_IS_TOP_LEVEL)
    target_compile_options(kv_flags INTERFACE "$<${optimized}:-U_FORTIFY_SOURCE;-D_FORTIFY_SOURCE=3>")
  endif()
endif()
if(KV_COVERAGE)
  target_compile_options(kv_flags INTERFACE --coverage)
  target_link_options(kv_flags INTERFACE --coverage)
endif()

if(KV_CACHED AND NOT KV_COVERAGE AND NOT CMAKE_C_COMPILER_LAUNCHER)
  set(CMAKE_C_COMPILER_LAUNCHER ${PROJECT_SOURCE_DIR}/cmake/compile-cached.sh)
  # A shared object file must not name its checkout. Run a debugger from the top of the tree.
  file(RELATIVE_PATH kv_build ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR})
  add_compile_options(-ffile-prefix-map=${PROJECT_SOURCE_DIR}=. -fdebug-prefix-map=${PROJECT_BINARY_DIR}=${kv_build})
endif()

function(kv_leave_out part needed)
  if(KV_COMPLETE OR "$ENV{KV_COMPLETE}")
    message(SEND_ERROR "This build must be complete, but ${part} needs ${needed}.")
  else()
    message(NOTICE "Leaving out ${part}. To get it, install ${needed}, and build again.")
  endif()
endfunction()

# The lowest versions are those that tests/portable/debian_11.sh builds with. It also has these, whose
# versions pkg-config cannot tell: msgpack-c 3, libev 4, uthash 2 and the sys/tree.h of libbsd.
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash>=0.8.0)
pkg_check_modules(ZMQ REQUIRED IMPORTED_TARGET libzmq>=4.3.4)
pkg_check_modules(GNUTLS REQUIRED IMPORTED_TARGET gnutls>=3.7.1)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium>=1.0.18)
# msgpack-c 6 has another name, and the CMake of Debian 13 refuses its pkg-config file.
find_library(KV_MSGPACK_LIBRARY NAMES msgpack-c msgpackc REQUIRED)
find_path(KV_MSGPACK_INCLUDE msgpack/pack_template.h REQUIRED)
add_library(kv_msgpack INTERFACE IMPORTED)
target_include_directories(kv_msgpack INTERFACE ${KV_MSGPACK_INCLUDE})
target_link_libraries(kv_msgpack INTERFACE ${KV_MSGPACK_LIBRARY})
if(KV_PROGRAMS)
  pkg_check_modules(YAML REQUIRED IMPORTED_TARGET yaml-0.1>=0.2.2)
  pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson>=2.13)
  pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb>=0.9.24)
  pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd>=0.9.72)
endif()

# Only tests need cmocka. From here on KV_TESTS is ON or OFF.
if(NOT KV_PROGRAMS)
  set(KV_TESTS OFF)
elseif(KV_TESTS STREQUAL "AUTO")
  pkg_check_modules(CMOCKA IMPORTED_TARGET cmocka)
  if(CMOCKA_FOUND)
    set(KV_TESTS ON)
  else()
    set(KV_TESTS OFF)
    message(STATUS "cmocka is not there: no tests (Debian: libcmocka-dev)")
  endif()
elseif(KV_TESTS)
  pkg_check_modules(CMOCKA REQUIRED IMPORTED_TARGET cmocka)
endif()

macro(kv_split_)
  cmake_parse_arguments(KV "" "" "LIBS" ${ARGN})
endmacro()

function(kv_library name)
  kv_split_(${ARGN})
  add_library(${name} STATIC ${KV_UNPARSED_ARGUMENTS})
  target_link_libraries(${name} PUBLIC kv_flags ${KV_LIBS})
  set_target_properties(${name} PROPERTIES POSITION_INDEPENDENT_CODE ON)
endfunction()

function(kv_core name)
  kv_library(${name} ${ARGN})
  set_property(GLOBAL APPEND PROPERTY KV_CORES ${name})
endfunction()

function(kv_program name)
  kv_split_(${ARGN})
  add_executable(${name} ${KV_UNPARSED_ARGUMENTS})
  target_link_libraries(${name} PRIVATE kv_flags ${KV_LIBS})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
endfunction()

if(KV_PROGRAMS)
  add_custom_target(kv_unit_tests)
  add_custom_target(kv_quick) # what `make test` builds
  add_dependencies(kv_quick kv_installed)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tests/tiers.txt)
  file(STRINGS ${PROJECT_SOURCE_DIR}/tests/tiers.txt rows REGEX "^[a-z]")
  foreach(row ${rows})
    string(REGEX MATCH "^([^ ]+) +([a-z]+)" row "${row}")
    set(kv_tier_${CMAKE_MATCH_1} ${CMAKE_MATCH_2})
  endforeach()
endif()

# A test without a row runs in CI.
function(kv_add_test_ ring name timeout slots program)
  set(tier ${kv_tier_${ring}.${name}})
  if(NOT tier)
    set(tier gate)
  endif()
  if(tier STREQUAL "quick" AND TARGET ${program})
    add_dependencies(kv_quick ${program})
  endif()
  add_test(NAME ${ring}.${name} COMMAND ${program} ${ARGN})
  set_tests_properties(${ring}.${name} PROPERTIES LABELS "${ring};${tier}" TIMEOUT ${timeout} SKIP_RETURN_CODE 77
    RESOURCE_GROUPS ${slots} ENVIRONMENT KV_BIN=${PROJECT_BINARY_DIR}/bin)
  # Under plain ctest too, a user's settings must not lead a test to a real cluster.
  set_property(TEST ${ring}.${name} APPEND PROPERTY ENVIRONMENT KV_ENDPOINTS= KVGATE_OPTIONS=)
  set_property(TEST ${ring}.${name} PROPERTY ENVIRONMENT_MODIFICATION KV_IDENTITY=unset:)
endfunction()

function(kv_test ring name)
  if(NOT KV_TESTS)
    return()
  endif()
  kv_split_(${ARGN})
  add_executable(test_${ring}_${name} ${KV_UNPARSED_ARGUMENTS})
  target_link_libraries(test_${ring}_${name} PRIVATE kv_flags ${KV_LIBS} PkgConfig::CMOCKA)
  set_target_properties(test_${ring}_${name} PROPERTIES
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests/${ring})
  # The test's own files compile in less than half the time. The product's libraries stay optimized.
  target_compile_options(test_${ring}_${name} PRIVATE -O0 -g1)
  set_target_properties(test_${ring}_${name} PROPERTIES KV_UNOPTIMIZED ON)
  if(ring STREQUAL "unit")
    add_dependencies(kv_unit_tests test_${ring}_${name})
  endif()
  kv_add_test_(${ring} ${name} 300 cores:1 test_${ring}_${name})
endfunction()

if(KV_FUZZ)
  add_custom_target(kv_fuzzers)
endif()

function(kv_fuzzer name)
  if(NOT KV_FUZZ)
    return()
  endif()
  kv_split_(${ARGN})
  add_executable(fuzz_${name} ${KV_UNPARSED_ARGUMENTS})
  target_link_libraries(fuzz_${name} PRIVATE kv_flags ${KV_LIBS})
  target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
  set_target_properties(fuzz_${name} PROPERTIES
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/fuzz)
  add_dependencies(kv_fuzzers fuzz_${name})
endfunction()

function(kv_label label)
  if(KV_TESTS)
    set_property(TEST ${ARGN} APPEND PROPERTY LABELS ${label})
  endif()
endfunction()

function(kv_script ring name script)
  cmake_parse_arguments(KV "" TIMEOUT "ARGS;ENV" ${ARGN})
  if(NOT KV_TIMEOUT)
    set(KV_TIMEOUT 300)
  endif()
  get_filename_component(script ${script} ABSOLUTE)
  kv_add_test_(${ring} ${name} ${KV_TIMEOUT} clusters:1 bash ${script} ${KV_ARGS})
  set_property(TEST ${ring}.${name} APPEND PROPERTY ENVIRONMENT ${KV_ENV})
endfunction()

function(kv_python ring name module)
  kv_script(${ring} ${name} ${PROJECT_SOURCE_DIR}/tests/support/unittest.sh ARGS ${module} ${ARGN})
  set_tests_properties(${ring}.${name} PROPERTIES WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
endfunction()

# Its duration says only how busy the machine is, so the timeout merely ends a hang.
function(kv_compute ring name program)
  kv_add_test_(${ring} ${name} 14400 cores:1 ${program} ${ARGN})
endfunction()

# Each of these needs two cores to meet its timeouts, so it takes the slots of both (tests/runner).
function(kv_heavy)
  foreach(test ${ARGN})
    if(TEST ${test})
      set_tests_properties(${test} PROPERTIES RESOURCE_GROUPS clusters:4)
    endif()
  endforeach()
endfunction()
