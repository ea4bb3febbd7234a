kv_library(kv_bft_state bft_fact.c bft_image.c bft_mark.c LIBS kv_bft_wire kv_counter_sodium kv_command)
