/* SPDX-License-Identifier: Apache-2.0 */
/* calls_finding: notes the keys of other tags that a Lua call uses without having borrowed them.
 * [docs/internals/protocol/finding.md]
 *
 * FK1 A call finds only keys within its program's reach, and only if it has `finds`. Any other key
 *     is an error, which keeps a name in an argument away from other tenants. That also holds for a
 *     key that the client has borrowed on its own, perhaps for an earlier version of the program.
 * FK2 A run notes a write of such a key, and goes on. It stops at a read, unless the leader has
 *     a guess for it (FK3), so it never sees an invented value. A run that has noted any key ends
 *     as a NEEDS, whatever else has come of it. That result has no reads, and so cannot miss.
 * FK4 A name may show the row from which it was made. So a name that is not fixed is *secret* if
 *     only a grant allows the call. A gateway gets such a name, and libkv keeps it out of errors.
 *     On the user's own connection the key is not found, and the call fails as GR3 says.
 *
 * Tests. tests/gate/test_finding.py, tests/sim/node/scripts.c, tests/sim/node/mix_calls.c */
#include "partition/calls/calls_internal.h"
#include "partition/command/borrowing.h"
#include "partition/command/needs.h"

/* A run ends once its list has this size. The next round finds the rest. */
#define NEEDS_BYTES_MAX ((size_t)64 * 1024)

const struct calls_loan *calls_finding_loan(const struct calls_task *task, kv_slice key)
{
    const struct calls_loan *loan = calls_batch_loan(task->attempt->batch, key);
    if (loan == NULL || !loan->is_found) {
        return loan;
    }
    const bool may_take_effect = task->finding.count == 0;
    return wire_reach_has(task->finding.reach, key) && !(loan->is_guess && may_take_effect) ? loan
                                                                                            : NULL;
}

uint8_t calls_finding_secrecy(const struct calls_task *task, kv_slice key)
{
    if (wire_needs_find(task->finding.reach, key) != NULL) {
        return WIRE_NEED_IS_FIXED;
    }
    return task->asked->asked.caller.has_only_grant ? WIRE_NEED_IS_SECRET : 0;
}

static bool may_find(const struct calls_task *task, kv_slice key, uint8_t use)
{
    const struct wire_call *call = &task->asked->asked;
    const kv_slice tag = wire_tag_of(key);
    return call->finds != 0 && !(call->is_read_only && use == WIRE_NEED_WRITES) && tag.size > 0 &&
           !kv_slice_equal(tag, task->attempt->batch->tag) &&
           wire_reach_has(task->finding.reach, key) && memchr(key.data, '\0', key.size) == NULL;
}

/* A key that the caller has listed only for reading stays so. After a write that was left out, a
 * read would get the value from before. */
static bool is_enough(const struct calls_task *task, const struct calls_loan *loan, uint8_t use)
{
    return !loan->is_found || loan->is_writable ||
           (use == WIRE_NEED_READS &&
            wire_needs_find(kv_buffer_slice(&task->finding.needs), loan->row.key) == NULL);
}

enum calls_found calls_finding_note(struct calls_task *task, kv_slice key, uint8_t use)
{
    KV_ASSERT(use == WIRE_NEED_READS || use == WIRE_NEED_WRITES);
    if (!may_find(task, key, use)) {
        return CALLS_FOUND_USABLE;
    }
    struct calls_finding *finding = &task->finding;
    const struct calls_loan *loan = calls_batch_loan(task->attempt->batch, key);
    const bool is_borrowed = loan != NULL && !loan->is_guess;
    const uint8_t secrecy = calls_finding_secrecy(task, key);
    const bool is_hidden =
        secrecy == WIRE_NEED_IS_SECRET && (task->asked->asked.finds & WIRE_FINDS_DIRECT) != 0;
    if (is_borrowed ? is_enough(task, loan, use) : is_hidden) {
        return CALLS_FOUND_USABLE;
    }
    finding->count += wire_needs_add(&finding->needs, (struct wire_need){key, use | secrecy});
    if (finding->count > WIRE_BORROWED_MAX || finding->needs.size > NEEDS_BYTES_MAX) {
        calls_inside_leave(task, WIRE_VERDICT_DECLINED, (kv_text){0});
    }
    if (loan != NULL && loan->is_guess && !loan->is_unknown) {
        return CALLS_FOUND_USABLE;
    }
    return use == WIRE_NEED_READS ? CALLS_FOUND_STOP : CALLS_FOUND_SKIP;
}

void calls_finding_end(struct calls_task *task)
{
    KV_ASSERT(task->finding.count > 0);
    if (task->verdict == CALLS_PUT_OFF && !task->is_unfit) {
        return; /* The call runs again anyway. */
    }
    task->verdict = WIRE_VERDICT_DECLINED;
    task->kind = WIRE_NEEDS;
    task->answer = kv_text_of("");
    task->refusal_may_pass = true; /* [RC3] A NEEDS leaves no receipt. */
    task->uses_time = task->is_unfit = false;
}

static void append_reach(struct kv_buffer *list, kv_slice reach)
{
    wire_needs_append(list, (struct wire_need){.use = WIRE_NEED_REACH});
    for (struct wire_need prefix; wire_needs_next(&reach, &prefix);) {
        wire_needs_append(list, (struct wire_need){prefix.key, WIRE_NEED_REACH});
    }
}

void calls_finding_add_trailer(struct calls_task *task)
{
    struct kv_buffer *list = &task->finding.needs;
    const bool needs = task->kind == WIRE_NEEDS;
    const bool tells_reach =
        (task->finding.knows_reach || !task->attempt->batch->is_lua) &&
        (needs || (task->asked->asked.finds & WIRE_FINDS_REACH) != 0) &&
        (task->verdict == WIRE_VERDICT_OK || task->verdict == WIRE_VERDICT_DECLINED);
    if (!needs && !tells_reach) {
        return;
    }
    KV_ASSERT(task->asked->asked.finds != 0 && needs == (list->size > 0));
    if (tells_reach) {
        append_reach(list, task->finding.reach);
    }
    wire_trailer_seal(list);
    const size_t size = task->answer.size + list->size;
    if (size > KV_VALUE_BYTES_MAX || !calls_task_fits(task, /* more_bytes */ list->size)) {
        KV_ASSERT(!needs);
        return; /* A later call will ask again. */
    }
    char *text = calls_inside_allocate(task, size);
    memcpy(text + task->answer.size, list->data, list->size);
    if (task->answer.size > 0) {
        memcpy(text, task->answer.data, task->answer.size);
    }
    task->answer = (kv_text){text, size};
    task->kind |= WIRE_RECEIPT_TRAILER;
    task->receipt.bits |= WIRE_RECEIPT_TRAILER;
}
