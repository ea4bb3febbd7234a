/* SPDX-License-Identifier: Apache-2.0 */
/* calls_receipt: reads a call's receipt before its procedure runs, and writes it afterwards.
 * [docs/internals/protocol/call-receipts.md]
 *
 * RC2 The receipt has the slot's number, a hash of the request, and the procedure's answer. A call
 *     with the same number and hash gets that answer, and its procedure does not run. Nor does it
 *     with another hash, or a lower number. The hash covers the keys that the caller has listed, so
 *     whoever gets a stored answer has just been allowed to borrow them.
 * RC3 A procedure's refusal or mistake is stored too, without its writes and signals. Otherwise a
 *     late copy could succeed after the caller has heard of it. Any other failure may pass, and
 *     leaves no receipt.
 * RC4 A receipt takes nothing from a call's limits. It lacks the answer if that exceeds
 *     WIRE_RECEIPT_ANSWER_BYTES, or if the outcome has no room for a second copy.
 * RC6 A freeze, a lock, a mode or a full disk can refuse a repeat before its batch has read the
 *     receipt. So the leader looks for the receipt when the call arrives, and answers a repeat
 *     without ordering it (admit.c). A freeze refuses no call whose first copy may still be
 *     running.
 * FK5 The hash omits found keys, because a repeat begins without them. Instead the answer is stored
 *     with the found keys that the call has read. A repeat that lacks one gets a NEEDS, and so has
 *     its rights checked too. If it cannot be told that key, it gets no text.
 *
 * Tests. tests/unit/calls/test_receipts.c, tests/sim/node/scripts.c, tests/sim/gate/requests.c,
 *        tests/gate/test_finding.py; the planted bug rc2_receipt_ignored */
#include <sodium.h>
#include <stdlib.h>

#include "multicast/base/little_endian.h"
#include "partition/calls/calls_internal.h"
#include "partition/command/borrowing.h"
#include "partition/command/footprint.h"
#include "partition/command/needs.h"

#define WHY_ANOTHER "the slot or idempotency key was used for another call on this tag"

#define WHY_HIDDEN                                                                                 \
    "the procedure has met an error; an admin can see it with 'kvctl procedures stats'"

static_assert(sizeof(struct calls_receipt_head) == 25, "a head has no padding");

/* With its size, so that no two lists of pieces have the same bytes. */
static void hash_piece(crypto_generichash_state *state, kv_slice piece)
{
    uint8_t size[sizeof(uint64_t)];
    kv_le_put_u64(size, piece.size);
    crypto_generichash_update(state, size, sizeof size);
    crypto_generichash_update(state, piece.data, piece.size);
}

/* The hash is cryptographic, or a user could find one that matches without the borrowed keys. */
static struct calls_receipt_head head_of(const struct wire_call *call,
                                         const struct calls_loan *loans, uint32_t loan_count)
{
    struct calls_receipt_head head = {.bits = 0};
    crypto_generichash_state state;
    KV_ASSERT(call->receipt.size == WIRE_RECEIPT_BYTES);
    memcpy(head.number, call->receipt.data + WIRE_RECEIPT_OWNER_BYTES, sizeof head.number);
    crypto_generichash_init(&state, NULL, 0, sizeof head.hash);
    hash_piece(&state, call->procedure);
    hash_piece(&state, call->argument);
    hash_piece(&state, call->names);
    for (uint32_t i = 0; i < loan_count; i++) {
        if (!loans[i].is_found) {
            hash_piece(&state, loans[i].row.key);
            crypto_generichash_update(&state, &(uint8_t){loans[i].is_writable}, 1);
        }
    }
    crypto_generichash_final(&state, head.hash, sizeof head.hash);
    return head;
}

kv_slice calls_receipt_shown(const struct wire_call *call, uint8_t bits, kv_slice text)
{
    return call->caller.has_only_grant && (bits & WIRE_RECEIPT_ERROR) != 0 && !wire_is_needs(bits)
               ? kv_slice_of_text(WHY_HIDDEN)
               : text;
}

/* A call that has met its own receipt. */
struct repeat {
    const struct wire_call *call;
    const struct calls_loan *loans; /* ascending */
    uint32_t loan_count;
};

static int compare_loan(const void *key, const void *loan)
{
    return kv_slice_compare(*(const kv_slice *)key, ((const struct calls_loan *)loan)->row.key);
}

static bool has_borrowed(const struct repeat *repeat, kv_slice key)
{
    const struct calls_loan *loan =
        repeat->loan_count == 0
            ? NULL
            : bsearch(&key, repeat->loans, repeat->loan_count, sizeof *loan, compare_loan);
    return loan != NULL && !loan->is_guess;
}

/* [FK5] Return the bits of a repeat's answer, and its text. If those are WIRE_NEEDS, the empty list
 * *ret_needs gets the keys. */
static uint8_t recall(const struct repeat *repeat, kv_slice receipt, kv_slice *ret,
                      struct kv_buffer *ret_needs)
{
    const struct wire_call *call = repeat->call;
    const uint8_t stored = receipt.data[WIRE_RECEIPT_HEAD_BYTES - 1];
    const uint8_t bits = WIRE_RECEIPT_REPEATED | (stored & (uint8_t)~WIRE_RECEIPT_TRAILER);
    *ret =
        kv_slice_of(receipt.data + WIRE_RECEIPT_HEAD_BYTES, receipt.size - WIRE_RECEIPT_HEAD_BYTES);
    kv_slice list = (stored & WIRE_RECEIPT_TRAILER) != 0 ? wire_trailer_take(ret) : (kv_slice){0};
    for (struct wire_need need; wire_needs_next(&list, &need);) {
        if (has_borrowed(repeat, need.key)) {
            continue;
        }
        if (call->caller.has_only_grant && (need.use & WIRE_NEED_IS_FIXED) == 0) {
            need.use |= WIRE_NEED_IS_SECRET;
        }
        ret->size = 0;
        if (call->finds == 0 ||
            ((need.use & WIRE_NEED_IS_SECRET) != 0 && (call->finds & WIRE_FINDS_DIRECT) != 0)) {
            kv_buffer_clear(ret_needs);
            return bits | WIRE_RECEIPT_NO_TEXT;
        }
        wire_needs_append(ret_needs, need);
    }
    return ret_needs->size > 0 ? WIRE_NEEDS : bits;
}

/* [RC6] The loans are those that kv_borrow_take would make. */
uint8_t calls_receipt_repeat(const struct wire_command *command, kv_slice receipt,
                             struct kv_buffer *ret)
{
    const struct wire_call call = wire_command_call(command);
    struct calls_receipt_head stored;
    if (receipt.size < sizeof stored ||
        memcmp(receipt.data, call.receipt.data + WIRE_RECEIPT_OWNER_BYTES, sizeof stored.number) !=
            0) {
        return 0;
    }
    struct calls_loan *loans = kv_alloc(command->key_count * sizeof *loans);
    uint32_t loan_count = 0;
    for (uint32_t i = 0; wire_command_borrows(command) && i < command->key_count; i++) {
        if (i != command->steps[WIRE_BORROWING_CALL].key) {
            loans[loan_count++] =
                (struct calls_loan){.row.key = command->keys[i],
                                    .is_writable = wire_command_use(command, i) != WIRE_USE_READ,
                                    .is_found = wire_command_has_found(command, i)};
        }
    }
    const struct calls_receipt_head head = head_of(&call, loans, loan_count);
    kv_slice text = {0};
    memcpy(&stored, receipt.data, sizeof stored);
    const uint8_t bits =
        memcmp(stored.hash, head.hash, sizeof head.hash) == 0
            ? recall(&(struct repeat){&call, loans, loan_count}, receipt, &text, ret)
            : 0;
    kv_free(loans);
    if (wire_is_needs(bits)) {
        wire_trailer_seal(ret);
    } else {
        text = calls_receipt_shown(&call, bits, text);
        kv_buffer_append(ret, text.data, text.size);
    }
    return bits;
}

bool calls_receipt_answers(struct calls_task *task)
{
    const struct calls_batch *batch = task->attempt->batch;
    struct calls_receipt *receipt = &task->receipt;
    uint8_t room[KV_KEY_BYTES_MAX];
    struct calls_receipt_head stored;
    receipt->head = head_of(&task->asked->asked, batch->loans, batch->loan_count);
    receipt->touch =
        calls_inside_read(task, wire_receipt_key(batch->tag, task->asked->asked.receipt, room));
    task->memory = 0; /* [RC4] a receipt takes nothing from the limits */
    const kv_text value = receipt->touch->value;
    if (value.size < sizeof stored) {
        return false;
    }
    memcpy(&stored, value.data, sizeof stored);
    const int order = memcmp(stored.number, receipt->head.number, sizeof stored.number);
    if (order < 0) {
        return false;
    }
    if (order > 0 || memcmp(stored.hash, receipt->head.hash, sizeof stored.hash) != 0) {
        receipt->bits = WIRE_RECEIPT_ANOTHER;
        task->answer = kv_text_of(WHY_ANOTHER);
        return true;
    }
    kv_slice text;
    const struct repeat repeat = {&task->asked->asked, batch->loans, batch->loan_count};
    const uint8_t bits =
        recall(&repeat, kv_slice_of(value.data, value.size), &text, &task->finding.needs);
    task->finding.count = wire_is_needs(bits); /* Only whether there are any matters now. */
    receipt->bits = wire_is_needs(bits) ? 0 : bits;
    task->answer = (kv_text){(const char *)text.data, text.size};
    return true;
}

/* [FK5] Append the trailer with the found keys that the call has read, if there are any. */
static void list_found_reads(const struct calls_task *task, struct kv_buffer *ret)
{
    const struct calls_batch *batch = task->attempt->batch;
    for (const struct calls_touch *touch = batch->loan_count == 0 ? NULL : task->touches;
         touch != NULL; touch = touch->hh.next) {
        const kv_slice key = kv_slice_of(touch->row->key, touch->row->hh.keylen);
        const struct calls_loan *loan = touch->is_read ? calls_batch_loan(batch, key) : NULL;
        if (loan != NULL && loan->is_found) {
            wire_needs_append(
                ret, (struct wire_need){key, WIRE_NEED_READS | calls_finding_secrecy(task, key)});
        }
    }
    if (ret->size > 0) {
        wire_trailer_seal(ret);
    }
}

void calls_receipt_write(struct calls_task *task)
{
    struct calls_receipt *receipt = &task->receipt;
    const bool is_refusal = task->verdict == WIRE_VERDICT_DECLINED && !task->refusal_may_pass;
    if (receipt->bits != 0 || (task->verdict != WIRE_VERDICT_OK && !is_refusal)) {
        return;
    }
    KV_ASSERT(receipt->touch != NULL && !receipt->touch->changed);
    /* [RC2] Only a higher number replaces a receipt. The head begins with it, in big endian. */
    KV_ASSERT(
        receipt->touch->value.size < sizeof receipt->head ||
        memcmp(receipt->touch->value.data, receipt->head.number, sizeof receipt->head.number) < 0);
    if (is_refusal) { /* [RC3] a refusal is stored too */
        calls_inside_drop_changes(task);
        task->verdict = WIRE_VERDICT_OK;
        receipt->head.bits |= WIRE_RECEIPT_DECLINED | task->kind;
    }
    receipt->bits = WIRE_RECEIPT_WRITTEN | receipt->head.bits;
    struct kv_buffer trailer = {0};
    list_found_reads(task, &trailer);
    const bool keeps_text =
        task->answer.size <= WIRE_RECEIPT_ANSWER_BYTES &&
        trailer.size <= WIRE_RECEIPT_ANSWER_BYTES &&
        calls_task_fits(task, /* more_bytes */ task->answer.size + trailer.size);
    const size_t text_size = keeps_text ? task->answer.size : 0;
    const size_t size = sizeof receipt->head + text_size + (keeps_text ? trailer.size : 0);
    char *value = calls_inside_allocate(task, size);
    if (!keeps_text) {
        receipt->head.bits |= WIRE_RECEIPT_NO_TEXT;
    } else if (trailer.size > 0) {
        receipt->head.bits |= WIRE_RECEIPT_TRAILER;
        memcpy(value + size - trailer.size, trailer.data, trailer.size);
    }
    kv_buffer_close(&trailer);
    memcpy(mempcpy(value, &receipt->head, sizeof receipt->head), task->answer.data, text_size);
    receipt->touch->value = (kv_text){value, size};
    receipt->touch->end_ms = calls_inside_date(task, WIRE_RECEIPT_MS);
    receipt->touch->changed = true;
}
