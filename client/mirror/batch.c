/* SPDX-License-Identifier: Apache-2.0 */
/* batch: collects writes, and sends them with the position in one TXN. [mirror.md, MI2]
 *
 * MI5 A batch ends between two of the source's transactions, at STEPS_AIM steps or BYTES_AIM, or
 *     when nothing more waits. A transaction that exceeds one command is divided. The position's
 *     state is `partial` meanwhile, and its token stays before that transaction.
 *
 * Tests. tests/unit/mirror/test_mirror.c, tests/system/test_mirror.py */
#include <string.h>

#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"

/* A batch of this size takes the target some tens of milliseconds, in which its reads wait. */
#define STEPS_AIM 2048
#define BYTES_AIM ((size_t)1024 * 1024)

/* One command has room for this much beside the position and its guard. */
#define STEPS_MAX (KV_TXN_STEPS_MAX - 2)
#define BYTES_MAX ((size_t)3 * 1024 * 1024)

/* A write has two steps at most, and the command encodes each with at most this many more bytes. */
#define WRITE_STEPS 2
#define STEP_BYTES  24

static void allocate(struct mirror_batch *batch)
{
    if (batch->steps == NULL) {
        batch->steps = kv_alloc((STEPS_MAX + 1) * sizeof *batch->steps);
        batch->bytes = kv_alloc(BYTES_MAX);
    }
}

bool mirror_batch_is_full(const struct mirror_batch *batch, uint32_t writes, size_t bytes)
{
    return batch->count > 0 &&
           (batch->count + WRITE_STEPS * writes > STEPS_AIM || batch->weight + bytes > BYTES_AIM);
}

static kv_bytes keep(struct mirror_batch *batch, kv_bytes bytes)
{
    uint8_t *copy = batch->bytes + batch->used;
    KV_ASSERT(batch->used + bytes.size <= BYTES_MAX);
    if (bytes.size > 0) {
        memcpy(copy, bytes.data, bytes.size);
    }
    batch->used += bytes.size;
    return kv_bytes_of(copy, bytes.size);
}

bool mirror_batch_add(struct mirror_batch *batch, struct mirror_write write)
{
    const kv_bytes value = write.value != NULL ? *write.value : (kv_bytes){0};
    KV_ASSERT(write.key.size > 0 && value.size <= KV_VALUE_BYTES_MAX);
    const uint32_t steps = write.value != NULL && write.expiry_ms != 0 ? WRITE_STEPS : 1;
    const size_t weight = steps * (write.key.size + STEP_BYTES) + value.size;
    if (batch->count + steps > STEPS_MAX || batch->weight + weight > BYTES_MAX) {
        KV_ASSERT(batch->count > 0);
        return false;
    }
    allocate(batch);
    const kv_bytes key = keep(batch, write.key);
    const kv_step_code code = write.value != NULL ? KV_STEP_PUT : KV_STEP_DELETE;
    batch->steps[batch->count++] = kv_step_of(code, key, keep(batch, value));
    if (steps == WRITE_STEPS) {
        batch->steps[batch->count++] = kv_step_number(KV_STEP_END, key, write.expiry_ms);
    }
    batch->weight += weight;
    return true;
}

void mirror_batch_put(struct mirror *mirror, struct mirror_write write)
{
    const size_t bytes = write.key.size + (write.value != NULL ? write.value->size : 0);
    if (mirror->status != KV_OK ||
        (mirror_batch_is_full(&mirror->batch, 1, bytes) && !mirror_flush(mirror))) {
        return;
    }
    const bool fits = mirror_batch_add(&mirror->batch, write);
    KV_ASSERT(fits);
}

/* MR3: an operator may thaw the copy while this mirror waits for the source, or for the target. So
 * each try of a batch needs a recent look at the freeze. KV_OK without a result: it has ended. */
static kv_status try_if_frozen(struct mirror *mirror, const kv_op *op, kv_result **ret)
{
    kv_client *target = mirror->options.target;
    /* [MR2] A batch is guarded by the position. */
    KV_ASSERT(op->code == KV_OP_TXN && op->guard_count == 1);
    *ret = NULL;
    if (kv_now_us() - mirror->frozen_us >= MIRROR_TICK_US) {
        struct mirror_freeze freeze;
        const kv_status status = mirror_read_freeze(target, mirror->options.prefix, &freeze);
        if (status != KV_OK || !freeze.is_mirrored) {
            return status;
        }
        mirror->frozen_us = kv_now_us();
    }
    return kv_execute(target, op, ret);
}

/* Return whether the freeze and the guard held. The first try does not wait for a lock, so that the
 * report can name that cause. The next one waits in line, so that busy locks cannot starve the
 * batch, but only until the next look at the freeze is due. */
static bool send(struct mirror *mirror, kv_op *op)
{
    kv_result *result = NULL;
    kv_status status = KV_OK;
    do {
        kv_result_free(result);
        op->no_wait = status != KV_LOCKED;
        op->deadline_us = op->no_wait ? 0 : kv_now_us() + MIRROR_TICK_US;
        status = try_if_frozen(mirror, op, &result);
    } while ((!op->no_wait && kv_status_in_doubt(status)) ||
             mirror_retries(mirror, mirror->options.target, status));
    const bool has_held = kv_result_number(result) != 0;
    kv_result_free(result);
    return has_held && mirror->status == KV_OK;
}

static void explain_loss(struct mirror *mirror)
{
    if (mirror_load(mirror) && mirror_check_position(mirror)) {
        (void)mirror_fail(mirror, KV_MISMATCH,
                          "another mirror has taken this copy over, or its freeze was ended; see "
                          "'kvctl mirror' and 'kvctl freeze'");
    }
}

bool mirror_flush(struct mirror *mirror)
{
    struct mirror_batch *batch = &mirror->batch;
    struct kv_buffer next = {0};
    const kv_bytes key = mirror_bytes(kv_buffer_slice(&mirror->key));
    const kv_step guard = kv_step_of(mirror->stored.size > 0 ? KV_GUARD_EQ : KV_GUARD_ABSENT, key,
                                     mirror_bytes(kv_buffer_slice(&mirror->stored)));
    /* [MR3] No write after a promotion or thaw. */
    KV_ASSERT(!mirror_has_ended(mirror->position.facts.state));
    /* [MR1] A batch continues the same source. */
    KV_ASSERT(mirror->position.facts.source_id == mirror->source_id);
    KV_ASSERT(batch->count <= STEPS_MAX && batch->used <= batch->weight);
    allocate(batch);
    mirror->position.serial++;
    mirror_position_write(&mirror->position, &next);
    /* [MR2] Each batch changes the position. */
    KV_ASSERT(!kv_slice_equal(kv_buffer_slice(&next), kv_buffer_slice(&mirror->stored)));
    batch->steps[batch->count] = kv_step_of(KV_STEP_PUT, key, mirror_bytes(kv_buffer_slice(&next)));
    kv_op op = {.code = KV_OP_TXN,
                .guards = &guard,
                .guard_count = 1,
                .steps = batch->steps,
                .step_count = batch->count + 1};
    /* The guard also fails if an earlier try, which was in doubt, has taken effect. */
    const bool is_written = send(mirror, &op) || (mirror->status == KV_OK && mirror_fetch(mirror) &&
                                                  kv_slice_equal(kv_buffer_slice(&mirror->stored),
                                                                 kv_buffer_slice(&next)));
    kv_buffer_close(&mirror->stored);
    mirror->stored = next;
    *batch = (struct mirror_batch){.steps = batch->steps, .bytes = batch->bytes};
    if (!is_written && mirror->status == KV_OK) {
        explain_loss(mirror);
    }
    return is_written;
}
