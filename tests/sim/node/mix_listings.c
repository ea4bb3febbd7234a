/* SPDX-License-Identifier: Apache-2.0 */
/* mix_listings: the features of mixes.h that read ranges. All pages of one listing, snapshot or
 * transaction are one operation, because they must show one moment. */
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/world.h"

struct listing {
    kv_op op;
    struct mix_step rest; /* the span that no page has covered yet */
    bool has_versions;
    struct mix_operation *operation;
    unsigned forbidden; /* keys that must be left out, as bits */
};

static struct listing draw_listing(struct mix_operation *operation, struct mix_step span)
{
    static const kv_op_code codes[] = {KV_OP_SCAN, KV_OP_SCAN, KV_OP_SCAN_REVERSE, KV_OP_KEYS};
    const kv_op op = {codes[os_between(0, 3)], .from = mix_name(span.key), .to = mix_name(span.to),
                      .limit = (uint32_t)os_between(0, 3)};
    operation->passes_locks = true;
    return (struct listing){op, span, op.code == KV_OP_SCAN_REVERSE, .operation = operation};
}

/* Record the next key of the span, which is this row of the page unless `page` is NULL. */
static void see_next(struct listing *listing, const kv_result *page, uint32_t row)
{
    const uint32_t key =
        listing->op.code == KV_OP_SCAN_REVERSE ? --listing->rest.to : listing->rest.key++;
    if ((listing->forbidden >> key & 1) != 0) {
        if (page != NULL) {
            os_fail("rights", "a page has key %u, which its user may not read", key);
        }
        return;
    }
    if (listing->op.code == KV_OP_KEYS) {
        (void)mix_add(
            listing->operation,
            (struct mix_step){MIX_COUNT, .key = key, .has_answer = true, .answer = page != NULL});
        return;
    }
    mix_see_value(listing->operation, key, mix_number(kv_result_value(page, row)));
    if (listing->has_versions && page != NULL) {
        mix_see_stat(mix_add(listing->operation, (struct mix_step){MIX_STAT, .key = key}), page,
                     row);
    }
}

static void see_page(struct listing *listing, const kv_result *page)
{
    const struct mix_step *rest = &listing->rest;
    for (uint32_t row = 0; row < kv_result_count(page); row++) {
        const uint32_t key = mix_key_of(kv_result_key(page, row));
        if (key < rest->key || key >= rest->to ||
            (listing->op.limit != 0 && row >= listing->op.limit)) {
            os_fail("mix", "a page has key %u out of its order, range or limit", key);
        }
        while (key != (listing->op.code == KV_OP_SCAN_REVERSE ? rest->to - 1 : rest->key)) {
            see_next(listing, NULL, 0);
        }
        see_next(listing, page, row);
    }
    while (!kv_result_more(page) && rest->key < rest->to) {
        see_next(listing, NULL, 0);
    }
}

static void pause_briefly(void)
{
    os_sleep(os_spread(1, 4 * mix.write_us));
}

/* A snapshot may be lost, but the pages that were read until then must still agree. */
static kv_status read_pages(struct listing *listing, kv_cursor **cursor)
{
    const kv_result *page = NULL;
    while (kv_cursor_next(*cursor, &page)) {
        see_page(listing, page);
        pause_briefly();
    }
    const kv_status status = kv_cursor_status(*cursor);
    kv_cursor_close(cursor);
    if (status == KV_OK && listing->rest.key < listing->rest.to) {
        os_fail("mix", "a cursor ends before its range does");
    }
    return status == KV_SNAPSHOT_TOO_OLD ? KV_OK : status;
}

void mix_scan(struct mix_client *user)
{
    struct listing listing = draw_listing(mix_begin("scan"), mix_draw_span(MIX_GET));
    kv_result *page = NULL;
    listing.forbidden = user->forbidden;
    const kv_status status = kv_execute(user->client, &listing.op, &page);
    if (status == KV_OK) {
        see_page(&listing, page);
    }
    mix_end(listing.operation, status, NULL);
    mix_keep_order(user, listing.operation);
    kv_result_free(page);
}

void mix_read_cursor(struct mix_client *user)
{
    struct listing listing = draw_listing(mix_begin("cursor"), mix_draw_span(MIX_GET));
    kv_cursor *cursor = NULL;
    listing.forbidden = user->forbidden;
    const kv_status status = kv_cursor_open(user->client, &listing.op, &cursor);
    mix_end(listing.operation, status == KV_OK ? read_pages(&listing, &cursor) : status, NULL);
}

static void read_one(kv_snapshot *snapshot, struct mix_operation *operation, struct mix_step span)
{
    const bool counts = os_one_in(2);
    const kv_op op = {counts ? KV_OP_COUNT : KV_OP_GET, mix_name(span.key),
                      .from = mix_name(span.key), .to = mix_name(span.to)};
    kv_result *result = NULL;
    const kv_status status = kv_snapshot_execute(snapshot, &op, &result);
    if (status == KV_OK && counts) {
        span.has_answer = true;
        span.answer = kv_result_number(result);
        (void)mix_add(operation, span);
    } else if (status == KV_OK || status == KV_NOT_FOUND) {
        mix_see_value(operation, span.key, mix_number(kv_result_value(result, 0)));
    } else if (status != KV_SNAPSHOT_TOO_OLD) {
        os_fail("client", "a read of a snapshot ends with %s", kv_status_name(status));
    }
    kv_result_free(result);
}

void mix_read_snapshot(struct mix_client *user)
{
    const struct mix_step span = mix_draw_span(MIX_COUNT);
    struct listing listing = draw_listing(mix_begin("snapshot"), span);
    kv_snapshot *snapshot = NULL;
    kv_cursor *cursor = NULL;
    kv_status status = kv_snapshot_open(user->client, listing.op.from, listing.op.to, 0, &snapshot);
    const uint64_t opened = record_moment();
    listing.has_versions = true;
    if (status == KV_OK) {
        pause_briefly();
        read_one(snapshot, listing.operation, span);
        status = kv_snapshot_cursor(snapshot, &listing.op, &cursor);
    }
    mix_end(listing.operation, status == KV_OK ? read_pages(&listing, &cursor) : status, NULL);
    listing.operation->ended = opened;
    kv_snapshot_close(&snapshot);
}

/* ---- Interactive transactions ---- */

static kv_status write_key(kv_tx *tx, struct mix_operation *operation)
{
    struct mix_step step = {os_one_in(3) ? MIX_DELETE : MIX_PUT, .key = mix_draw_key(NULL),
                            .value = mix_draw_value()};
    const struct world_text text = world_format("%d", (int)step.value);
    const kv_op op = {step.kind == MIX_PUT ? KV_OP_PUT : KV_OP_DELETE, mix_name(step.key),
                      .value = kv_bytes_of(text.of, strlen(text.of))};
    (void)mix_add(operation, step);
    return kv_tx_execute(tx, &op, NULL);
}

static kv_status read_key(kv_tx *tx, struct mix_operation *operation)
{
    const uint32_t key = mix_draw_key(NULL);
    kv_result *result = NULL;
    const kv_status status = kv_tx_execute(tx, &(kv_op){KV_OP_GET, .key = mix_name(key)}, &result);
    mix_see_value(operation, key, mix_number(kv_result_value(result, 0)));
    kv_result_free(result);
    return status == KV_NOT_FOUND ? KV_OK : status;
}

static kv_status read_page(kv_tx *tx, struct mix_operation *operation)
{
    struct listing listing = draw_listing(operation, mix_draw_span(MIX_GET));
    kv_result *page = NULL;
    const kv_status status = kv_tx_execute(tx, &listing.op, &page);
    listing.has_versions = false;
    if (status == KV_OK) {
        see_page(&listing, page);
    }
    kv_result_free(page);
    return status;
}

static kv_status run_body(kv_tx *tx, void *context)
{
    static kv_status (*const parts[])(kv_tx *, struct mix_operation *) = {read_key, read_page,
                                                                          write_key};
    struct mix_operation *operation = context;
    kv_status status = KV_OK;
    operation->step_count = 0;
    for (uint64_t left = os_between(1, 3); left > 0 && status == KV_OK; left--) {
        status = parts[os_between(0, 2)](tx, operation);
    }
    status = status == KV_OK && os_one_in(2) ? write_key(tx, operation) : status;
    operation->passes_locks = mix_keys_written(operation) == 0;
    return status;
}

void mix_transact(struct mix_client *user)
{
    struct mix_operation *operation = mix_begin("transaction");
    mix_end(operation, kv_transact(user->client, run_body, operation, /* timeout_ms */ 0), NULL);
}
