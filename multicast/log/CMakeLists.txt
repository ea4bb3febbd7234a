kv_library(kv_log log.c log_browse.c log_format.c log_meta.c log_recover.c log_rescue.c log_segment.c log_sweep.c log_syncer.c log_verify.c
  LIBS kv_file PkgConfig::XXHASH Threads::Threads)
