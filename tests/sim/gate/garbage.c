/* SPDX-License-Identifier: Apache-2.0 */
/* garbage: see the header. */
#include "tests/sim/gate/garbage.h"

#include "client/gate/access/gate.h"
#include "client/collections/paged.h"
#include "tests/sim/gate/model.h"
#include "tests/sim/node/world.h"

/* A sweeper pauses for four times as long as its last pass took, faults included. */
#define SWEEP_US_MAX (120 * OS_SECOND)

#define TIMEOUT_MS   30000

struct totals {
    int64_t records, pages;
};

struct reader {
    kv_client *client;
    kv_result *page;
};

static kv_result *must_read(kv_client *client, const kv_op *op)
{
    kv_result *result = NULL;
    const kv_status status = kv_execute(client, op, &result);
    if (status != KV_OK && status != KV_NOT_FOUND) {
        os_fail("health", "all is repaired, but a read fails: %s", kv_client_error(client));
    }
    return result;
}

static bool read_page(void *context, kv_slice name, kv_slice *ret)
{
    struct reader *reader = context;
    kv_result_free(reader->page);
    reader->page = must_read(reader->client, &(kv_op){.code = KV_OP_GET, .key = gate_bytes(name)});
    *ret = gate_slice(kv_result_value(reader->page, 0));
    return ret->size > 0;
}

static struct totals count_reachable(kv_client *client)
{
    struct totals totals = {0};
    for (enum redis_model_key key = MODEL_LIST_A; key <= MODEL_SORTED; key++) {
        const kv_slice name = kv_slice_of_text(redis_model_key_name(key));
        kv_result *value = must_read(client, &(kv_op){.code = KV_OP_GET, .key = gate_bytes(name)});
        const kv_slice head = gate_slice(kv_result_value(value, 0));
        struct reader reader = {.client = client};
        struct redis_paged paged = {0};
        if (redis_row_kind_of(name, head) == REDIS_ROW_HEAD) {
            (void)redis_paged_list(name, head, read_page, &reader, &paged);
            totals.records++;
            totals.pages += (int64_t)redis_paged_count(&paged);
        }
        kv_buffer_close(&paged.ids);
        kv_result_free(reader.page);
        kv_result_free(value);
    }
    return totals;
}

static int64_t count_stored(kv_client *client, kv_slice from, kv_slice to)
{
    kv_result *result = must_read(
        client, &(kv_op){.code = KV_OP_COUNT, .from = gate_bytes(from), .to = gate_bytes(to)});
    const int64_t count = kv_result_number(result);
    kv_result_free(result);
    return count;
}

void garbage_await_none(void)
{
    /* Pages that vanish at random are a fault too. They can hold a long listing for a second
     * [admission.md, A19], which is more than the timeout of these gateways. */
    world.cold_one_in = 0;
    kv_client *client = clients_open(TIMEOUT_MS);
    for (const uint64_t until = os.now + SWEEP_US_MAX;; os_sleep(OS_SECOND)) {
        const struct totals reachable = count_reachable(client);
        const struct totals stored = {
            .records = count_stored(client, REDIS_OWN_KEY("G"), REDIS_OWN_KEY("H")),
            .pages = count_stored(client, REDIS_OWN_KEY("P"), REDIS_OWN_KEY("Q"))};
        if (stored.records == reachable.records && stored.pages == reachable.pages) {
            break;
        }
        if (os.now > until) {
            os_fail("garbage", "%d heads reach %d pages, but the store has %d records and %d pages",
                    (int)reachable.records, (int)reachable.pages, (int)stored.records,
                    (int)stored.pages);
        }
    }
    kv_client_close(&client);
}
