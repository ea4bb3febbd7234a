# What kvctl and kvgate do for a request. A program links its own client: kv_client, or a fake one in tests.
kv_library(kv_request request.c request_answers.c request_delete.c request_fence.c request_key.c request_level.c request_lock.c
  request_policy.c request_prefix.c request_range.c request_receipt.c request_slot.c request_turn.c request_watch.c LIBS kv_format kv_cursor)
