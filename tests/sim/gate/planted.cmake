# The planted bugs of the gateway (../node/planted.h), in the form of ../plant.cmake.

mutate(client/gate/redis/batch/commit.c
  "*steps++ = kv_step_of(KV_GUARD_VERSION, gate_bytes(entry->key), gate_bytes(entry->version));"
  "if (!(PLANTED(GT7_READS_UNGUARDED) && !entry->changed && view->count > 1) &&
       !(PLANTED(GT7_ABSENT_UNGUARDED) && entry->changed && entry->version.size == 0)) { @OLD@ }")

mutate(client/gate/redis/batch/round.c
  "gate_recent_add_entry(&batch->view, found); batch->scattered = true;"
  "gate_recent_add_entry(&batch->view, found); batch->scattered = batch->scattered || !PLANTED(GT26_GUESS_COUNTS);")

mutate(client/gate/redis/server/waiters.c
  "!redis_reply_is_error(&task->instead, \"TRYAGAIN\")"
  "(@OLD@ && !PLANTED(GT28_DOUBT_WAITS))")

mutate(client/collections/tree.c
  "sizeof home->epoch, home->nonce);"
  "sizeof home->epoch, PLANTED(GT33_ID_WITHOUT_NONCE) ? 1 : home->nonce);")
mutate(client/gate/redis/batch/commit.c
  "end = add_rows(&items->home.dropped, KV_STEP_DELETE, end);"
  "if (!PLANTED(GT33_OLD_PAGES_STAY)) { @OLD@ }")

mutate(client/gate/redis/batch/round.c
  "versions == batch->missed_versions && batch->reads_in_order"
  "(@OLD@) || PLANTED(GT34_MISSING_IS_CORRUPT)")

mutate(client/gate/redis/batch/commit.c
  "items->born && batch->commit.staged && !locked"
  "@OLD@ && !PLANTED(GT35_RECORD_UNGUARDED)")
mutate(client/gate/redis/batch/commit.c
  "redis_collection_note_garbage(items);"
  "if (!PLANTED(GT35_LEFTOVERS_UNNOTED)) { @OLD@ }")
mutate(client/gate/redis/batch/commit.c
  "*end++ = record_step(batch, items, KV_STEP_PUT, GATE_RECORD_LIVE, 0);"
  "if (!PLANTED(GT35_RECORD_NOT_REWRITTEN)) { @OLD@ }")

mutate(client/gate/redis/server/sweeper.c
  ".guard_count = revokes ? 3 : 2,"
  ".guard_count = !revokes ? 2 : PLANTED(GT36_REVOCATION_UNGUARDED) ? 0 : 3,")
mutate(client/gate/redis/server/sweeper.c
  "change_record(generation, is_staging ? KV_STEP_PUT : KV_STEP_STAT, is_staging ? dead : (kv_bytes){0}, /* revokes */ true)"
  "(PLANTED(GT36_NO_REVOCATION) || @OLD@)")
mutate(client/gate/redis/server/sweeper.c
  "redis_load_64(id) > generation->items->home.epoch"
  "@OLD@ && !PLANTED(GT36_LATER_EPOCHS)")

mutate(client/gate/redis/batch/round.c
  "batch->scattered = true; batch->has_guessed = true;"
  "@OLD@ batch->scattered = !PLANTED(GT38_NO_CONFIRMATION);")

mutate(client/kvctl/transfer/import_paged.c
  "writing->generation |= 1;"
  "@OLD@ if (PLANTED(GT40_GENERATION_REUSED)) { writing->generation = collection->paged.generation; }")

mutate(client/gate/redis/batch/round.c
  "!kv_slice_equal(entry->version, watched->version)"
  "(PLANTED(GT10_ONLY_EXISTENCE) ? entry->version.size != watched->version.size : @OLD@)")
mutate(client/gate/redis/batch/round.c
  "if (redis_entry_is_touched(entry) ||"
  "if ((redis_entry_is_touched(entry) && !PLANTED(GT10_SAME_ROUND_UNSEEN)) ||")

mutate(client/collections/tree.c
  "draw_id(home, id);"
  "if (!PLANTED(GT45_PAGES_SPREAD)) { @OLD@ }")
mutate(client/gate/redis/batch/queue.c
  "!has_room(queue, task)"
  "(PLANTED(GT47_ONE_CLASS) ? queue->batch_count == BATCHES_MAX : @OLD@)")
mutate(client/gate/redis/batch/queue.c
  "return overtakes ?"
  "return overtakes && !PLANTED(GT48_KEYS_STAY_CLAIMED) ?")

mutate(client/gate/admission/admission.c
  "serve_line(pool, event->now_us, ret_decided);"
  "if (!PLANTED(GA5_LINE_NOT_SERVED) || event->kind != ADMISSION_EVENT_HOLD) { @OLD@ }")
mutate(client/gate/admission/admission.c
  "pool->exempt_held = ticket->exempt[name] ? amount : 0;"
  "@OLD@ if (PLANTED(GA3_EXEMPTION_FORGOTTEN) && amount > 0) { pool->exempt_held = 0; }")

mutate(client/gate/feeds/feeds.c
  "raise_floor(feed, change);"
  "if (!PLANTED(HW1_FLOOR_STAYS)) { @OLD@ }")
mutate(client/gate/feeds/feeds.c
  "change->after > watcher->start.of[change->group - 1];"
  "change->after + PLANTED(HW2_LAST_CHANGE_AGAIN) > watcher->start.of[change->group - 1];")
mutate(client/gate/feeds/feeds.c
  "item->exceptions = copy_to(&room, kv_buffer_slice(&feed->exceptions));"
  "if (!PLANTED(FEED_WITHOUT_EXCEPTIONS)) { @OLD@ }")

mutate(client/request/request_key.c
  "status = write_guarded(caller, key, &guard, ret);"
  "status = write_guarded(caller, key, PLANTED(GT55_CONDITION_UNGUARDED) ? NULL : &guard, ret);")
mutate(client/request/request_receipt.c
  "fill_steps(receipt, KV_STEP_PUT_IF_ABSENT, value, all + count);"
  "fill_steps(receipt, PLANTED(GT54_RECEIPT_OVERWRITTEN) ? KV_STEP_PUT : KV_STEP_PUT_IF_ABSENT, value, all + count);")
