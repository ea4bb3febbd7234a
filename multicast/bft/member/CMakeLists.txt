kv_library(kv_member member.c member_answers.c member_disk.c member_image.c member_journal.c member_links.c member_requests.c
  member_operator.c member_watch.c
  LIBS kv_sealed kv_counter_process kv_log kv_net kv_node_workers)
