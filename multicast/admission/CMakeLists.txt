kv_core(kv_admission admission.c cause.c check.c decide.c large.c lines.c queue.c turn.c uplink.c window.c
  writes.c LIBS kv_wire)
