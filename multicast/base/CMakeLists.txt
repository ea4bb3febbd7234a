kv_core(kv_base address.c assert.c bytes.c prng.c problem.c status.c trace.c)
# No core: it ends processes.
kv_library(kv_failpoint failpoint.c LIBS kv_base)

kv_test(unit base_bytes ${PROJECT_SOURCE_DIR}/tests/unit/base/test_base.c LIBS kv_base)
kv_test(unit base_address ${PROJECT_SOURCE_DIR}/tests/unit/base/test_address.c LIBS kv_base)
kv_test(unit base_little_endian ${PROJECT_SOURCE_DIR}/tests/unit/base/test_little_endian.c LIBS kv_base)
kv_test(unit base_failpoint ${PROJECT_SOURCE_DIR}/tests/unit/base/test_failpoint.c LIBS kv_failpoint)
