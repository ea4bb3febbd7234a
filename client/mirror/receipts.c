/* SPDX-License-Identifier: Apache-2.0 */
/* receipts: copies the receipts of calls, so that a call that is repeated at the target runs once.
 * [mirror.md, call-receipts.md]
 *
 * MI15 A receipt comes from the history with its call's writes, and so is in their batch. Its key
 *      has its user's number, which the mirror replaces by the target's number for that name. A
 *      name that the target lacks gets one as a removed user, which grants nothing. A first copy
 *      deletes the target's receipts, whose calls the source may never have run. A restore leaves
 *      them, so that a late repeat does not redo what it has taken back.
 *
 * Tests. tests/system/test_mirror.py */
#include "client/lib/admin/kv_users.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"
#include "partition/command/receipt.h"

static kv_status find_number(kv_client *target, kv_slice name, uint32_t *ret)
{
    struct wire_users users = {0};
    const kv_status status = kv_users_fetch(target, &users);
    *ret = wire_users_find(&users, name);
    wire_users_close(&users);
    return status;
}

static kv_status give_number(kv_client *target, kv_slice name, uint32_t *ret)
{
    kv_status status = find_number(target, name, ret);
    if (status != KV_OK || *ret != 0) {
        return status;
    }
    status = kv_user_repeat(target, WIRE_USER_SET, mirror_user_without_keys(name));
    if (status == KV_OK) {
        status = kv_user_repeat(target, WIRE_USER_REMOVE, (struct wire_user){.name = name});
    }
    return status == KV_OK ? find_number(target, name, ret) : status;
}

/* A user keeps its number for ever, so each is looked up once. */
static bool learn_number(struct mirror *mirror, uint16_t number)
{
    struct wire_users users = {0};
    uint32_t own = 0;
    kv_status status = KV_OK;
    do {
        wire_users_close(&users);
        status = kv_users_fetch(mirror->options.source, &users);
    } while (mirror_retries(mirror, mirror->options.source, status));
    const struct wire_user *user = mirror->status == KV_OK ? wire_users_at(&users, number) : NULL;
    if (user != NULL) {
        do {
            status = give_number(mirror->options.target, user->name, &own);
        } while (status != KV_TOO_LARGE && mirror_retries(mirror, mirror->options.target, status));
    }
    if (user != NULL && status == KV_TOO_LARGE) {
        mirror_say(mirror, MIRROR_NOTE,
                   "the receipts of '%.*s' are not copied, because the target has no room for that "
                   "user",
                   (int)user->name.size, (const char *)user->name.data);
    }
    mirror->numbers[number] = own != 0 ? (uint16_t)own : MIRROR_NO_NUMBER;
    wire_users_close(&users);
    return mirror->status == KV_OK;
}

static bool is_covered(const struct mirror *mirror, kv_slice key)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    return wire_is_receipt(key) &&
           wire_range_has(wire_receipts_under(mirror->options.prefix, room), key);
}

bool mirror_rename_receipt(struct mirror *mirror, kv_bytes *key, uint8_t room[KV_KEY_BYTES_MAX])
{
    const uint16_t number = wire_receipt_user(mirror_slice(*key));
    if (!is_covered(mirror, mirror_slice(*key)) || number >= WIRE_USER_NUMBERS) {
        return false;
    }
    if (number == 0) { /* The caller had no login. */
        return true;
    }
    if ((mirror->numbers[number] == 0 && !learn_number(mirror, number)) ||
        mirror->numbers[number] == MIRROR_NO_NUMBER) {
        return false;
    }
    *key = mirror_bytes(wire_receipt_key_for(mirror_slice(*key), mirror->numbers[number], room));
    return true;
}

static void take_row(struct mirror *mirror, const kv_result *page, uint32_t row, bool deletes)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const kv_bytes value = kv_result_value(page, row);
    struct mirror_write write = {kv_result_key(page, row), deletes ? NULL : &value,
                                 kv_result_end(page, row)};
    if (wire_is_receipt(mirror_slice(write.key)) &&
        (deletes || mirror_rename_receipt(mirror, &write.key, room))) {
        mirror_batch_put(mirror, write);
    }
}

static bool take_rows(struct mirror *mirror, kv_client *client)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range range = wire_receipts_under(mirror->options.prefix, room);
    const kv_result *page = NULL;
    kv_cursor cursor;
    kv_cursor_init(&cursor, kv_read_with_receipts, client,
                   &(kv_op){.code = KV_OP_SCAN_REVERSE,
                            .from = mirror_bytes(range.from),
                            .to = mirror_bytes(range.to)});
    while (!wire_range_is_empty(range) && mirror_maybe_revoke(mirror) &&
           mirror_next_page(mirror, &cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page) && mirror->status == KV_OK; row++) {
            take_row(mirror, page, row, /* deletes */ client == mirror->options.target);
        }
    }
    (void)kv_cursor_finish(&cursor);
    return mirror->status == KV_OK;
}

bool mirror_copy_receipts(struct mirror *mirror)
{
    KV_ASSERT(mirror->position.facts.state == MIRROR_COPYING);
    return mirror->options.restores ||
           (take_rows(mirror, mirror->options.target) && take_rows(mirror, mirror->options.source));
}
