kv_core(kv_zmtp zmtp.c LIBS kv_base)
kv_library(kv_net
  direct.c link.c link_accept.c link_lend.c link_quality.c link_read.c link_set.c link_write.c listen_choice.c names.c net.c net_faults.c
  keys.c keys_chain.c link_relay.c link_secure.c password.c pump.c pump_meter.c socket_buffer.c tls.c
  zeromq/zeromq_client.c zeromq/zeromq_dialer.c zeromq/zeromq_server.c zeromq/zeromq_socket.c
  LIBS kv_zmtp kv_base kv_resources PkgConfig::ZMQ PkgConfig::GNUTLS PkgConfig::SODIUM PkgConfig::XXHASH Threads::Threads)
kv_library(kv_keys_make keys_make.c LIBS kv_net kv_file)
