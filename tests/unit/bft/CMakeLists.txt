set(faked bft_status bft_may_adopt link_find link_id link_is_arriving replica_may_copy replica_send
  link_why replica_start_job)
list(TRANSFORM faked PREPEND -Wl,--wrap=)
kv_test(unit bft_image test_bft_image.c LIBS kv_bft_replica ${faked})

set(faked bft_status bft_entry_at link_find link_is_backed_up replica_send)
list(TRANSFORM faked PREPEND -Wl,--wrap=)
kv_test(unit bft_copies test_bft_copies.c LIBS kv_bft_replica ${faked})
