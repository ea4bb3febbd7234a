/* SPDX-License-Identifier: Apache-2.0 */
/* kv_tx_scan: a transaction's scans and counts. Each page of the store is merged with the
 * transaction's own writes, and becomes a range guard. [snapshots.md, SN12, SN14] */
#include "client/lib/tx/kv_tx_internal.h"

/* A page of the store with the transaction's writes laid over it. */
struct page {
    bool reverse;
    uint32_t limit;
    struct wire_range rest; /* still to be read */
    uint8_t bound[KV_KEY_BYTES_MAX];
    bool more;
    uint32_t count; /* the number of rows in tx->rows */
};

/* The part of the rest up to and including this key. */
static struct wire_range through(const struct page *page, kv_slice key,
                                 uint8_t room[KV_KEY_BYTES_MAX])
{
    return wire_range_common(page->rest, page->reverse
                                             ? (struct wire_range){key, {0}}
                                             : (struct wire_range){{0}, wire_key_after(key, room)});
}

/* The keys that a merge has yet to pass, in the order of its page. */
struct merging {
    bool reverse;
    const struct wire_row *stored, *stored_end;
    uint32_t own_low, own_high; /* places in tx->keys */
};

/* Take the next key off one side or both. *ret_stored is its row in the store, or NULL. */
static kv_slice take_next_key(const kv_tx *tx, struct merging *rest,
                              const struct wire_row **ret_stored)
{
    *ret_stored = NULL;
    if (rest->own_low >= rest->own_high) {
        *ret_stored = rest->stored++;
        return (*ret_stored)->key;
    }
    const kv_slice own = name_of(tx->keys[rest->reverse ? rest->own_high - 1 : rest->own_low]);
    int order = 1; /* negative: the stored key comes first */
    if (rest->stored != rest->stored_end) {
        order = rest->reverse ? kv_slice_compare(own, rest->stored->key)
                              : kv_slice_compare(rest->stored->key, own);
    }
    if (order >= 0 && rest->reverse) {
        rest->own_high--;
    } else if (order >= 0) {
        rest->own_low++;
    }
    if (order > 0) {
        return own;
    }
    *ret_stored = rest->stored++;
    return (*ret_stored)->key;
}

/* Fill tx->rows from the stored rows and the own keys within `covered`. Returns the last key that
 * it has passed if the limit has stopped it, else nothing; *digest covers the stored rows so
 * far. */
static kv_slice merge(kv_tx *tx, struct page *page, const kv_result *stored,
                      struct wire_range covered, struct wire_digest *digest)
{
    struct merging rest = {
        .reverse = page->reverse,
        .stored = stored->rows,
        .stored_end = stored->count == 0 ? stored->rows : stored->rows + stored->count,
        .own_low = kv_tx_place_of(tx, covered.from),
        .own_high = covered.to.size == 0 ? tx->key_count : kv_tx_place_of(tx, covered.to)};
    KV_ASSERT(page->limit <= KV_COMMAND_KEYS_MAX);
    kv_slice last = {0};
    page->count = 0;
    while (rest.stored != rest.stored_end || rest.own_low < rest.own_high) {
        if (page->count == page->limit) {
            return last;
        }
        struct wire_row *row = &tx->rows[page->count];
        const struct wire_row *stored_row;
        last = take_next_key(tx, &rest, &stored_row);
        const bool overlaid = kv_tx_is_overlaid(tx, last, row);
        if (stored_row != NULL) {
            wire_digest_add_row(digest, last, stored_row->stat);
        }
        if (stored_row != NULL && !overlaid) {
            *row = *stored_row;
        } else if (!overlaid && kv_tx_find(tx, last)->write == TX_INCR) {
            row->present = true;
            row->value = kv_slice_of_text("0");
        }
        if (tx->op->code == KV_OP_KEYS) {
            row->value.size = 0;
        }
        if (row->present) {
            page->count++;
        }
    }
    return (kv_slice){0};
}

/* [SN12, SN14] Read a page, guard what it covers, and check that with all earlier reads. */
static kv_status read_page(kv_tx *tx, struct page *page)
{
    const kv_op_code code = tx->op->code == KV_OP_COUNT ? KV_OP_KEYS : tx->op->code;
    const kv_op op = {.code = code,
                      .from = bytes_of(page->rest.from),
                      .to = bytes_of(page->rest.to),
                      .limit = page->limit};
    const kv_result *stored = NULL;
    struct wire_digest digest = {0};
    uint8_t room[KV_KEY_BYTES_MAX];
    kv_tx_forget_fetched(tx);
    (void)kv_read_op(tx->client, &op); /* The bounds have been checked. */
    tx->client->command->number |= WIRE_SCAN_VERSIONS;
    bool is_checked = false;
    kv_status status = kv_tx_fetch_page(tx, &stored, &is_checked);
    if (status != KV_OK) {
        return status;
    }
    struct wire_range covered =
        stored->more ? through(page, stored->rows[stored->count - 1].key, room) : page->rest;
    const kv_slice cut = merge(tx, page, stored, covered, &digest);
    if (cut.size > 0) {
        covered = through(page, cut, room);
    }
    page->more = stored->more || cut.size > 0;
    status = kv_tx_add_range(tx, covered, /* deletes */ false, digest);
    if (page->reverse) {
        page->rest.to = kv_tx_keep_bound(page->bound, covered.from);
    } else {
        page->rest.from = kv_tx_keep_bound(page->bound, covered.to);
    }
    return status == KV_OK && !is_checked ? kv_tx_check(tx) : status;
}

kv_status kv_tx_scan(kv_tx *tx, const kv_op *op)
{
    const bool counts = op->code == KV_OP_COUNT;
    uint8_t room[WIRE_RANGE_ROOM_BYTES];
    struct page page = {.reverse = op->code == KV_OP_SCAN_REVERSE,
                        .limit = counts ? KV_SCAN_ROWS_MAX : tx->client->command->limit,
                        .rest = range_of_op(op, room),
                        .more = true};
    int64_t total = 0;
    if (wire_range_is_empty(page.rest)) {
        page.more = false;
    } else if (tx->attempts != NULL && tx->asked.size < WIRE_TURN_BYTES_MAX) {
        wire_turn_add_use(&tx->asked, (struct wire_turn_use){.is_range = true, .range = page.rest});
    }
    while (page.more && (counts || page.count == 0)) {
        const kv_status status = read_page(tx, &page);
        if (status != KV_OK) {
            return status;
        }
        total += page.count;
    }
    const bool has_values = !counts && op->code != KV_OP_KEYS;
    const kv_status status = kv_tx_add_increments(tx, has_values ? page.count : 0);
    if (status != KV_OK) {
        return status;
    }
    kv_result result = {.count = counts ? 0 : page.count,
                        .more = page.more,
                        .number = counts ? total : 0,
                        .rows = tx->rows};
    return kv_give_rows(tx->client, op->code, &result, tx->ret);
}
