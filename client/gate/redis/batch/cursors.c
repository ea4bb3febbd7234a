/* SPDX-License-Identifier: Apache-2.0 */
/* cursors: the numbers by which SCAN in a script names its positions. [gate.md]
 *
 * GT76 A script that runs again must get the same cursor. So a cursor is a hash, of 40 bits
 *      (CURSOR_MAX), of the key at which the next page begins. Before the round's commit, the
 *      gateway stores that key under its own identity, in the one of SLOTS slots that the cursor
 *      selects. If a disk refuses that, a round that deletes keys and adds none commits without it.
 *      Another cursor may take the slot later: a cursor whose slot lacks a key with its hash begins
 *      the scan again.
 *
 * Tests. tests/gate/test_script_scan.py */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "client/format/removal.h"
#include "client/gate/redis/batch/batch.h"
#include "client/gate/redis/batch/cursors.h"

/* Lua prints up to 14 digits exactly. The cursors of 0.8 are practically always larger. */
#define CURSOR_MAX (UINT64_C(1) << 40)

/* A job may read one page a week, so the slots rather than the time bound the space. */
#define SLOTS     (UINT64_C(1) << 20)
#define STORED_MS ((int64_t)30 * 24 * 3600 * 1000)

/* One TXN stores the new cursors of a round, with two steps for each. */
#define CURSORS_MAX 500

#define NAME_BYTES  32

struct cursor {
    uint64_t number;
    enum { CURSOR_LOADED, CURSOR_ISSUED, CURSOR_STORED } state;
    size_t size; /* 0: the store does not have the position */
    uint8_t position[KV_KEY_BYTES_MAX];
    char name[NAME_BYTES];
};

/* A request owns its bytes, because it may outlive its round. */
struct gate_cursor_request {
    struct gate_own_op own;
    LIST_ENTRY(gate_cursor_request) in_queue;
    struct gate_batch *batch; /* NULL: the round has ended */
    kv_step mark, *steps;
    struct cursor cursors[];
};

static uint64_t number_of(kv_slice position)
{
    return 1 + XXH3_64bits(position.data, position.size) % CURSOR_MAX;
}

static kv_bytes name_of(struct cursor *cursor)
{
    const kv_slice front = REDIS_OWN_KEY("cursor\0s");
    const int digits = snprintf(mempcpy(cursor->name, front.data, front.size),
                                NAME_BYTES - front.size, "%" PRIu64, cursor->number % SLOTS);
    return kv_bytes_of(cursor->name, front.size + (size_t)digits);
}

static size_t count_of(const struct gate_batch *batch)
{
    return batch->cursors.size / sizeof(struct cursor);
}

static struct cursor *cursor_at(const struct gate_batch *batch, size_t i)
{
    return (struct cursor *)batch->cursors.data + i;
}

static struct cursor *find(const struct gate_batch *batch, uint64_t number)
{
    for (size_t i = 0; i < count_of(batch); i++) {
        if (cursor_at(batch, i)->number == number) {
            return cursor_at(batch, i);
        }
    }
    return NULL;
}

/* NULL: the round has ended. */
static struct cursor *add(struct gate_batch *batch, uint64_t number)
{
    if (count_of(batch) == CURSORS_MAX) {
        gate_batch_split(batch,
                         "ERR a script can use at most 500 cursors of SCAN; nothing was changed");
        return NULL;
    }
    kv_buffer_append(&batch->cursors, &(struct cursor){.number = number}, sizeof(struct cursor));
    return cursor_at(batch, count_of(batch) - 1);
}

static void set_position(struct cursor *cursor, kv_slice position)
{
    memcpy(cursor->position, position.data, position.size);
    cursor->size = position.size;
}

/* ---- Requests ---- */

static enum gate_phase phase_of(const struct gate_cursor_request *request)
{
    return request->own.op.code == KV_OP_GET ? GATE_PHASE_READING : GATE_PHASE_STAGING;
}

static struct gate_batch *detach(struct gate_cursor_request *request)
{
    struct gate_batch *batch = request->batch;
    LIST_REMOVE(request, in_queue);
    request->batch = NULL;
    gate_batch_continue(batch, phase_of(request));
    return batch;
}

static bool frees_space(const struct gate_batch *batch)
{
    for (uint32_t i = 0; i < batch->view.count; i++) {
        if (batch->view.entries[i].changed && !redis_entry_exists(&batch->view.entries[i])) {
            return !gate_batch_adds(batch);
        }
    }
    return false;
}

/* A script that deletes goes on without its cursors. Its scan then begins again, on fewer keys. */
static void on_no_space(struct gate_batch *batch, const char *error)
{
    if (gate_round_has_guesses(batch)) {
        gate_round_retry_guessed(batch);
    } else if (batch->task_count == 1 && frees_space(batch)) {
        gate_commit_begin(batch);
    } else {
        gate_batch_split(batch, error);
    }
}

static void continue_round(struct gate_cursor_request *request)
{
    const struct gate_own_op *own = &request->own;
    struct gate_batch *batch = detach(request);
    if (own->status == KV_NO_SPACE && own->op.code == KV_OP_TXN) {
        on_no_space(batch, own->error);
    } else if (own->status != KV_OK && own->status != KV_NOT_FOUND) {
        gate_batch_split(batch, "TRYAGAIN not executed: the cluster could not read or store a "
                                "cursor of the script's SCAN; see 'kvctl status'");
    } else if (own->op.code == KV_OP_GET) {
        const kv_slice position = gate_slice(kv_result_value(own->result, 0));
        const uint64_t number = request->cursors[0].number;
        if (position.size > 0 && position.size <= KV_KEY_BYTES_MAX &&
            number_of(position) == number) {
            set_position(cursor_at(batch, count_of(batch) - 1), position); /* the one just added */
        }
        gate_listing_run(batch);
    } else {
        for (size_t i = 0; i < count_of(batch); i++) {
            if (cursor_at(batch, i)->state == CURSOR_ISSUED) {
                cursor_at(batch, i)->state = CURSOR_STORED;
            }
        }
        gate_commit_begin(batch);
    }
}

static void on_done(struct gate_own_op *own)
{
    struct gate_cursor_request *request = (struct gate_cursor_request *)own;
    if (request->batch != NULL) {
        continue_round(request);
    }
    kv_result_free(own->result);
    kv_free(request->steps);
    kv_free(request);
}

static struct gate_cursor_request *request_new(size_t cursor_count)
{
    return kv_alloc_zero(1,
                         sizeof(struct gate_cursor_request) + cursor_count * sizeof(struct cursor));
}

/* Cursors are stored with the gateway's identity, because readers need them too. */
static void submit(struct gate_batch *batch, struct gate_cursor_request *request, kv_op op)
{
    struct gate_queue *queue = batch->queue;
    op.deadline_us = kv_now_us() + 1000 * queue->options.timeout_ms;
    request->own = (struct gate_own_op){.op = op, .status = KV_CLOSED, .done = on_done};
    /* A script may turn out to delete once it runs alone, on the true values. */
    request->own.fails_when_full =
        op.code == KV_OP_TXN &&
        (frees_space(batch) || batch->task_count > 1 || gate_round_has_guesses(batch));
    request->batch = batch;
    LIST_INSERT_HEAD(&queue->cursor_requests, request, in_queue);
    gate_batch_await(batch, phase_of(request));
    if (!queue->options.execute_as_gate(TAILQ_FIRST(&batch->tasks), &request->own)) {
        on_done(&request->own);
    }
}

void gate_cursors_abandon(struct gate_queue *queue)
{
    while (!LIST_EMPTY(&queue->cursor_requests)) {
        gate_batch_fail(detach(LIST_FIRST(&queue->cursor_requests)), KV_CLOSED, /* wrote */ false);
    }
}

/* ---- A round's cursors ---- */

bool gate_cursors_find(struct gate_batch *batch, uint64_t number, kv_slice *ret)
{
    const struct cursor *cursor = find(batch, number);
    if (cursor != NULL || number == 0 || number > CURSOR_MAX) {
        *ret = cursor == NULL ? (kv_slice){0} : kv_slice_of(cursor->position, cursor->size);
        return true;
    }
    if (add(batch, number) != NULL) {
        struct gate_cursor_request *request = request_new(1);
        request->cursors[0].number = number;
        script_run_pause(&batch->script.run);
        submit(batch, request, (kv_op){.code = KV_OP_GET, .key = name_of(request->cursors)});
    }
    return false;
}

bool gate_cursors_issue(struct gate_batch *batch, kv_slice position, uint64_t *ret)
{
    const uint64_t number = number_of(position);
    struct cursor *cursor = find(batch, number);
    if (cursor == NULL) {
        cursor = add(batch, number);
    }
    if (cursor == NULL) {
        return false;
    }
    if (cursor->state == CURSOR_LOADED) {
        cursor->state = CURSOR_ISSUED;
        set_position(cursor, position);
    }
    *ret = number;
    return true;
}

bool gate_cursors_store(struct gate_batch *batch)
{
    uint32_t count = 0;
    for (size_t i = 0; i < count_of(batch); i++) {
        count += cursor_at(batch, i)->state == CURSOR_ISSUED;
    }
    if (count == 0) {
        return false;
    }
    struct gate_cursor_request *request = request_new(count);
    struct cursor *copy = request->cursors;
    kv_step *step = kv_alloc_zero(count, 2 * sizeof *step);
    request->steps = step;
    for (size_t i = 0; i < count_of(batch); i++) {
        if (cursor_at(batch, i)->state == CURSOR_ISSUED) {
            *copy = *cursor_at(batch, i);
            const kv_bytes name = name_of(copy);
            *step++ = kv_step_of(KV_STEP_PUT, name, kv_bytes_of(copy->position, copy->size));
            *step++ = kv_step_number(KV_STEP_LAST, name, STORED_MS);
            copy++;
        }
    }
    /* [GT59] A removal passes a full disk. */
    request->mark = format_removal_mark(request->steps[0].key);
    submit(batch, request,
           (kv_op){.code = KV_OP_TXN,
                   .guards = &request->mark,
                   .guard_count = 1,
                   .steps = request->steps,
                   .step_count = 2 * count});
    return true;
}
