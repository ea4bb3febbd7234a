/* SPDX-License-Identifier: Apache-2.0 */
/* pages: a page of a scan is of one moment [placement.md, R13]. Each transaction writes one seat
 * and deletes the others, so a page that has two seats, or none, shows part of a transaction. */
#include "tests/sim/node/pages.h"

#include "tests/sim/node/world.h"

#define SEATS 4

/* So many transactions run beside the scans, which is enough to drive some to their views. */
#define CHANGES_MAX 12
#define TIMEOUT_MS  2000

static const kv_bytes seats[SEATS] = {{"seat0", 5}, {"seat1", 5}, {"seat2", 5}, {"seat3", 5}};

static void on_change(void *is_taken, kv_status status, kv_result *result)
{
    (void)result;
    *(bool *)is_taken |= status == KV_OK;
}

static void on_page(void *context, kv_status status, kv_result *page)
{
    (void)context;
    if (status == KV_OK && kv_result_count(page) != 1 && !world.mistaken) {
        os_fail("pages", "a page has %u seats, not one", kv_result_count(page));
    }
}

static void change_seat(kv_client *writer, bool *is_taken)
{
    const uint64_t taken = os_between(0, SEATS - 1);
    kv_step steps[SEATS];
    for (uint32_t i = 0; i < SEATS; i++) {
        steps[i] = (kv_step){.code = i == taken ? KV_STEP_PUT : KV_STEP_DELETE, .key = seats[i]};
    }
    const kv_op op = {.code = KV_OP_TXN, .steps = steps, .step_count = SEATS};
    (void)kv_submit(writer, &op, on_change, is_taken);
}

/* The writer is another client, because one client's scans wait for its writes. */
void pages_run(kv_client *client)
{
    static const kv_op_code codes[] = {KV_OP_SCAN, KV_OP_SCAN_REVERSE, KV_OP_KEYS};
    kv_client *writer = clients_open(TIMEOUT_MS);
    bool is_taken = false;
    for (uint64_t left = os_between(2, CHANGES_MAX); left > 0; left--) {
        change_seat(writer, &is_taken);
        while (kv_client_outstanding(writer) > 0) {
            if (is_taken && kv_client_outstanding(client) == 0) {
                const kv_op op = {codes[os_between(0, 2)], .from = {"seat", 4}, .to = {"seau", 4}};
                (void)kv_submit(client, &op, on_page, NULL);
            }
            (void)kv_client_run(writer, 0);
            (void)kv_client_run(client, 1);
        }
    }
    kv_client_close(&writer);
}
