kv_core(kv_turns turns.c turns_choice.c LIBS kv_base)
kv_library(kv_turns_runner turns_pool.c turns_runner.c LIBS kv_turns Threads::Threads)
