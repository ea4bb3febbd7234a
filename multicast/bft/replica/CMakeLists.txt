kv_library(kv_bft_replica replica.c replica_answers.c replica_disk.c replica_image.c replica_journal.c replica_links.c replica_requests.c
  replica_operator.c replica_watch.c
  LIBS kv_bft kv_counter_process kv_log kv_net Threads::Threads)
