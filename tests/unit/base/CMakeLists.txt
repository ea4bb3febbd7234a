kv_test(unit base_bytes test_base.c LIBS kv_base)
kv_test(unit base_address test_address.c LIBS kv_base)
kv_test(unit base_decimal test_decimal.c LIBS kv_base)
kv_test(unit base_little_endian test_little_endian.c LIBS kv_base)
kv_test(unit base_failpoint test_failpoint.c LIBS kv_failpoint)
# The linker would drop a library that only a weak symbol refers to.
kv_test(unit base_checksum test_checksum.c LIBS -Wl,--no-as-needed PkgConfig::XXHASH)
