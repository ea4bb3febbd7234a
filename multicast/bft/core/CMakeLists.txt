kv_core(kv_bft_wire bft_list.c bft_message.c bft_packet.c bft_policy.c LIBS kv_counter)
if(NOT KV_PROGRAMS)
  return()
endif()

kv_core(kv_bft
  bft.c bft_check.c bft_epoch.c bft_fetch.c bft_order.c bft_pace.c bft_records.c bft_start.c bft_term.c bft_tree.c
  LIBS kv_bft_wire)
