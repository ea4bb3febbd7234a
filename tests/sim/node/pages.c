/* SPDX-License-Identifier: Apache-2.0 */
/* pages: a page, a count and a listing are each of one moment [placement.md, RD13, RD14]. Each
 * transaction writes one seat and deletes the others, so two seats, or none, show part of a
 * transaction. A listing has pages of one row, and also keys that stay between the seats. */
#include "tests/sim/node/pages.h"

#include "client/lib/snapshots/kv_moment.h"
#include "tests/sim/node/world.h"

#define SEATS 4

/* So many transactions run beside the scans, which is enough to drive some to their views. */
#define CHANGES_MAX 12
#define TIMEOUT_MS  2000

static const kv_bytes seats[SEATS] = {{"seat0", 5}, {"seat1", 5}, {"seat2", 5}, {"seat3", 5}};

static const kv_bytes aisles[SEATS] = {{"seat0+", 6}, {"seat1+", 6}, {"seat2+", 6}, {"seat3+", 6}};

struct listing {
    struct kv_moment moment;
    kv_cursor cursor;
    uint32_t rows;
};

static void on_change(void *is_taken, kv_status status, kv_result *result)
{
    (void)result;
    *(bool *)is_taken |= status == KV_OK;
}

static void check_rows(kv_status status, const char *what, uint32_t rows)
{
    if (status == KV_OK && rows != SEATS + 1 && !world.mistaken) {
        os_fail("pages", "a %s has %d seats, not one", what, (int)rows - SEATS);
    }
}

static void on_page(void *context, kv_status status, kv_result *page)
{
    (void)context;
    check_rows(status, "page", kv_result_count(page));
}

static void on_count(void *context, kv_status status, kv_result *count)
{
    (void)context;
    check_rows(status, "count", (uint32_t)kv_result_number(count));
}

static void on_listed(void *context, kv_status status, kv_result *page)
{
    struct listing *listing = context;
    listing->rows += kv_result_count(page);
    kv_cursor_pass(&listing->cursor, page);
    if (status == KV_OK && listing->cursor.more &&
        kv_moment_submit(&listing->moment, &listing->cursor.op, on_listed, listing) == KV_OK) {
        return;
    }
    if (!listing->cursor.more) {
        check_rows(status, "listing", listing->rows);
    }
    kv_moment_close(&listing->moment);
}

static void begin_read(kv_client *client, struct listing *listing)
{
    static const kv_op_code codes[] = {KV_OP_SCAN, KV_OP_SCAN_REVERSE, KV_OP_KEYS, KV_OP_COUNT};
    kv_op op = {codes[os_between(0, 3)], .from = {"seat", 4}, .to = {"seau", 4}};
    if (op.code == KV_OP_COUNT || os_one_in(2)) {
        (void)kv_submit(client, &op, op.code == KV_OP_COUNT ? on_count : on_page, NULL);
        return;
    }
    op.limit = 1;
    *listing = (struct listing){.moment = {client, KV_MOMENT_ALL_ROWS, .advice = ""}};
    kv_cursor_init(&listing->cursor, NULL, NULL, &op);
    (void)kv_moment_submit(&listing->moment, &op, on_listed, listing);
}

static void change_seat(kv_client *writer, bool *is_taken)
{
    const uint64_t taken = os_between(0, SEATS - 1);
    kv_step steps[2 * SEATS];
    for (uint32_t i = 0; i < SEATS; i++) {
        steps[i] = (kv_step){.code = i == taken ? KV_STEP_PUT : KV_STEP_DELETE, .key = seats[i]};
        steps[SEATS + i] = (kv_step){.code = KV_STEP_PUT, .key = aisles[i]};
    }
    const kv_op op = {
        .code = KV_OP_TXN, .steps = steps, .step_count = *is_taken ? SEATS : 2 * SEATS};
    (void)kv_submit(writer, &op, on_change, is_taken);
}

/* The writer is another client, because one client's scans wait for its writes. */
void pages_run(kv_client *client)
{
    struct listing listing;
    kv_client *writer = clients_open(TIMEOUT_MS);
    bool is_taken = false;
    for (uint64_t left = os_between(2, CHANGES_MAX); left > 0; left--) {
        change_seat(writer, &is_taken);
        while (kv_client_outstanding(writer) > 0) {
            if (is_taken && kv_client_outstanding(client) == 0) {
                begin_read(client, &listing);
            }
            (void)kv_client_run(writer, 0);
            (void)kv_client_run(client, 1);
        }
    }
    kv_client_close(&writer);
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
}
