kv_core(kv_zmtp zmtp.c LIBS kv_base)
kv_library(kv_net
  direct.c link.c link_accept.c link_read.c link_set.c link_write.c names.c net.c net_faults.c
  keys.c keys_chain.c link_secure.c tls.c
  zeromq/zeromq_client.c zeromq/zeromq_server.c zeromq/zeromq_socket.c
  LIBS kv_zmtp kv_base PkgConfig::ZMQ PkgConfig::GNUTLS PkgConfig::XXHASH Threads::Threads)
kv_library(kv_keys_make keys_make.c LIBS kv_net kv_file)

set(tests ${PROJECT_SOURCE_DIR}/tests/unit/net)
kv_test(unit net ${tests}/test_net.c ${tests}/net_rig.c LIBS kv_net)
kv_test(unit link ${tests}/test_link.c LIBS kv_net -Wl,--wrap=getaddrinfo)
kv_test(unit tls ${tests}/test_tls.c ${tests}/net_rig.c LIBS kv_keys_make -Wl,--wrap=time)
kv_test(unit zmtp ${tests}/test_zmtp.c LIBS kv_zmtp)
kv_fuzzer(zmtp ${PROJECT_SOURCE_DIR}/tests/fuzz/fuzz_zmtp.c LIBS kv_zmtp)
