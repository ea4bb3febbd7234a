# A full batch ends within a transaction, and not before it.
mutate(client/mirror/follow.c
  "if (mirror_batch_is_full(&mirror->batch, commit->count, bytes) &&"
  "@OLD@ !PLANTED(MI5_CUT) &&")
mutate(client/mirror/follow.c
  "struct mirror_write write = write_of(follower->watch, commit, i);"
  "@OLD@ if (PLANTED(MI5_CUT) && mirror_batch_is_full(&mirror->batch, 1, 0) && !mirror_flush(mirror)) { return false; }")
