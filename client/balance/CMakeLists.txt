kv_core(kv_balance balance.c balance_memory.c balance_room.c spread.c stems.c LIBS kv_command kv_wire kv_base)
