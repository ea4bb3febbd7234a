kv_core(kv_command call.c command.c command_codec.c footprint.c op_row.c range.c rights.c trim.c LIBS kv_wire)

set(tests ${PROJECT_SOURCE_DIR}/tests/unit)
set(random ${tests}/command/command_equal.c)
kv_test(unit command_codec ${tests}/command/test_command.c ${random} LIBS kv_support kv_command)
kv_test(unit command_footprint ${tests}/command/test_footprint.c ${random} LIBS kv_support kv_command)

set(fuzz ${PROJECT_SOURCE_DIR}/tests/fuzz)
kv_fuzzer(command ${fuzz}/fuzz_command.c LIBS kv_command)
if(KV_FUZZ)
  kv_program(make_wire_corpus ${fuzz}/make_wire_corpus.c ${random} LIBS kv_support kv_command)
endif()

kv_test(unit command_op ${tests}/command/test_op.c LIBS kv_command)
kv_test(unit command_trim ${tests}/command/test_trim.c LIBS kv_command)
kv_test(unit rights ${tests}/command/test_rights.c LIBS kv_command)
if(KV_TESTS)
  target_compile_definitions(test_unit_rights PRIVATE PAGE="${PROJECT_SOURCE_DIR}/docs/reference/permissions.md")
endif()
