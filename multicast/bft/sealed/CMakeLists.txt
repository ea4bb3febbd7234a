kv_core(kv_sealed_wire sealed_list.c sealed_message.c sealed_packet.c sealed_policy.c LIBS kv_counter)
if(NOT KV_PROGRAMS)
  return()
endif()

kv_core(kv_sealed
  sealed.c sealed_era.c sealed_fetch.c sealed_order.c sealed_pace.c sealed_records.c sealed_start.c sealed_term.c sealed_tree.c
  LIBS kv_sealed_wire)
