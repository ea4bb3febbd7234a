kv_core(kv_base address.c assert.c bytes.c decimal.c duration.c prng.c problem.c status.c trace.c)
# No core: it ends processes.
kv_library(kv_failpoint failpoint.c LIBS kv_base)
