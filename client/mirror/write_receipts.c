/* SPDX-License-Identifier: Apache-2.0 */
/* write_receipts: gives the copy of a prefix the receipts of its writes, so that a write that is
 * repeated at the target runs once. A mirror of all keys copies them like other keys. [mirror.md]
 *
 * MI18 A write's receipt names its user, but not its keys. So the source's rights decide.
 *      - The receipts of a user that reaches only the prefix are copied as they are. If it reaches
 *        nothing else at the target either, those that only the target has are deleted.
 *      - The receipts of a user that also reaches other keys lose their answers, which may show
 *        those keys. A comparison keeps the target's own, unless the source's is a later state.
 *      - The receipts of all other users stay behind, and so do all in a restore.
 *      A history of all keys has each receipt in its write's transaction. A narrow one lacks them,
 *      so the mirror compares them whenever it has reached the source's present: all of them with
 *      `once`, and otherwise the next ROWS_PER_TICK.
 *
 * Tests. tests/system/test_mirror.py */
#include "client/format/write_receipt.h"
#include "client/lib/admin/kv_users.h"
#include "client/lib/kv_cursor.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"

/* About one page of each cluster, so that the comparison does not delay the batches. */
#define ROWS_PER_TICK 1000

static bool is_wanted(const struct mirror *mirror)
{
    return mirror->options.prefix.size > 0 && !mirror->options.restores;
}

static void maybe_fetch(struct mirror *mirror, kv_client *client, struct mirror_users *users)
{
    kv_status status = KV_OK;
    if (kv_now_us() < users->stale_us || mirror->status != KV_OK) {
        return;
    }
    do {
        wire_users_close(&users->table);
        status = kv_users_fetch(client, &users->table);
    } while (mirror_retries(mirror, client, status));
    users->stale_us = kv_now_us() + MIRROR_TICK_US;
}

/* Return NULL for a request without a login, and for a user that does not exist now. */
static const struct wire_user *user_of(const struct mirror_users *users, kv_bytes key)
{
    const struct wire_user *user =
        wire_users_at(&users->table, wire_users_find(&users->table, format_receipt_user(key)));
    return user != NULL && user->role != WIRE_USER_NONE ? user : NULL;
}

static enum mirror_reach reach_at_source(struct mirror *mirror, kv_bytes key)
{
    maybe_fetch(mirror, mirror->options.source, &mirror->source_users);
    const struct wire_user *user = user_of(&mirror->source_users, key);
    return user != NULL ? mirror_reach_of(user, mirror->options.prefix) : MIRROR_REACHES_MORE;
}

static bool is_confined_at_target(struct mirror *mirror, kv_bytes key)
{
    maybe_fetch(mirror, mirror->options.target, &mirror->target_users);
    const struct wire_user *user = user_of(&mirror->target_users, key);
    return user == NULL || mirror_reach_of(user, mirror->options.prefix) == MIRROR_REACHES_ONLY;
}

/* The result lasts until the next call. */
static const kv_bytes *without_answer(struct mirror *mirror, const kv_bytes *value)
{
    kv_buffer_clear(&mirror->stripped_room);
    if (!format_receipt_strip(*value, /* version */ (kv_bytes){0}, &mirror->stripped_room)) {
        return value;
    }
    mirror->stripped = mirror_bytes(kv_buffer_slice(&mirror->stripped_room));
    /* Only a forged receipt grows when it is printed again. */
    return mirror->stripped.size <= KV_VALUE_BYTES_MAX ? &mirror->stripped : NULL;
}

bool mirror_is_write_receipt(const struct mirror *mirror, kv_bytes key)
{
    return is_wanted(mirror) && format_is_receipt(key);
}

bool mirror_adapt_write_receipt(struct mirror *mirror, struct mirror_write *write,
                                bool is_beside_copied_key)
{
    KV_ASSERT(mirror_is_write_receipt(mirror, write->key));
    const enum mirror_reach reach = reach_at_source(mirror, write->key);
    if (reach != MIRROR_REACHES_ONLY && write->value != NULL) {
        write->value = without_answer(mirror, write->value);
    }
    /* The user may have got the prefix since the table was read. */
    return reach != MIRROR_REACHES_NOTHING || is_beside_copied_key;
}

/* ---- Comparing ---- */

static void open_side(kv_client *client, kv_slice to, struct mirror_side *ret)
{
    const struct wire_range all = format_hidden_range(/* all */ true);
    ret->page = NULL;
    ret->row = 0;
    kv_cursor_init(&ret->cursor, kv_read_client, client,
                   &(kv_op){.code = KV_OP_SCAN_REVERSE,
                            .number = KV_SCAN_LOOSE,
                            .from = mirror_bytes(all.from),
                            .to = mirror_bytes(to.size > 0 ? to : all.to)});
}

static bool has_row(struct mirror *mirror, struct mirror_side *side)
{
    while (side->row == kv_result_count(side->page)) {
        side->row = 0;
        if (!mirror_next_page(mirror, &side->cursor, &side->page)) {
            side->page = NULL;
            return false;
        }
    }
    return true;
}

/* A side that lacks this receipt is NULL. */
static void take_row(struct mirror *mirror, kv_bytes key, const struct mirror_side *source,
                     const struct mirror_side *target)
{
    const enum mirror_reach reach = reach_at_source(mirror, key);
    if (reach == MIRROR_REACHES_NOTHING) {
        return;
    }
    const bool is_owned = reach == MIRROR_REACHES_ONLY && is_confined_at_target(mirror, key);
    if (source == NULL) {
        if (is_owned) {
            mirror_batch_put(mirror, (struct mirror_write){.key = key});
        }
        return;
    }
    const kv_bytes value = kv_result_value(source->page, source->row);
    if (target != NULL) {
        const kv_bytes own = kv_result_value(target->page, target->row);
        if (is_owned ? kv_slice_equal(mirror_slice(value), mirror_slice(own))
                     : !format_receipt_supersedes(value, own)) {
            return;
        }
    }
    struct mirror_write write = {key, &value, mirror_expiry_of(source)};
    if (write.expiry_ms >= 0 &&
        mirror_adapt_write_receipt(mirror, &write, /* is_beside_copied_key */ false)) {
        mirror_batch_put(mirror, write);
    }
}

/* Go on below `receipts_to`, and leave there the last key, or nothing at the end. */
static bool compare(struct mirror *mirror, uint64_t rows_max)
{
    struct mirror_side source, target;
    struct kv_buffer to = mirror->receipts_to;
    mirror->receipts_to = (struct kv_buffer){0};
    open_side(mirror->options.source, kv_buffer_slice(&to), &source);
    open_side(mirror->options.target, kv_buffer_slice(&to), &target);
    bool has_source = true, has_target = true;
    for (uint64_t rows = 1; rows <= rows_max && mirror->status == KV_OK; rows++) {
        has_source = has_source && has_row(mirror, &source);
        has_target = has_target && mirror->status == KV_OK && has_row(mirror, &target);
        if (mirror->status != KV_OK || (!has_source && !has_target) ||
            !mirror_maybe_revoke(mirror)) {
            break;
        }
        const int order = has_source && has_target
                              ? kv_slice_compare(mirror_slice(mirror_key_of(&source)),
                                                 mirror_slice(mirror_key_of(&target)))
                              : has_source - has_target;
        const kv_bytes key = mirror_key_of(order >= 0 ? &source : &target);
        take_row(mirror, key, order >= 0 ? &source : NULL, order <= 0 ? &target : NULL);
        if (rows == rows_max) {
            kv_buffer_append(&mirror->receipts_to, key.data, key.size);
        }
        source.row += order >= 0;
        target.row += order <= 0;
    }
    (void)kv_cursor_finish(&source.cursor);
    (void)kv_cursor_finish(&target.cursor);
    kv_buffer_close(&to);
    return mirror->status == KV_OK;
}

bool mirror_copy_write_receipts(struct mirror *mirror)
{
    KV_ASSERT(mirror->position.facts.state == MIRROR_COPYING);
    return !is_wanted(mirror) || compare(mirror, UINT64_MAX);
}

bool mirror_follow_write_receipts(struct mirror *mirror)
{
    return !is_wanted(mirror) || !mirror->is_narrow ||
           compare(mirror, mirror->options.once ? UINT64_MAX : ROWS_PER_TICK);
}
