kv_test(unit net test_net.c net_rig.c LIBS kv_net)
kv_test(unit link test_link.c LIBS kv_net -Wl,--wrap=getaddrinfo)
kv_test(unit tls test_tls.c net_rig.c LIBS kv_keys_make -Wl,--wrap=time)
kv_test(unit zmtp test_zmtp.c LIBS kv_zmtp)
