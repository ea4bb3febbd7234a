/* SPDX-License-Identifier: Apache-2.0 */
/* draw: the terminals' requests, with the mix and the skew of TPC-C. */
#include "bench/tpcc/tpcc.h"
#include "multicast/base/assert.h"

static const int64_t MIX_PERCENT[TPCC_KINDS] = {45, 43, 4, 4, 4};

int64_t tpcc_draw(struct kv_prng *prng, int64_t low, int64_t high)
{
    KV_ASSERT(low >= 0 && low <= high);
    return (int64_t)kv_prng_between(prng, (uint64_t)low, (uint64_t)high);
}

/* Draw from 1 to count by the specification's NURand. The mask is for a table of `count_full` rows,
 * and shrinks with the table, so that about the same share of the rows is popular. */
static int64_t draw_skewed(struct kv_prng *prng, int64_t count, int64_t count_full, int64_t mask,
                           int64_t shift)
{
    KV_ASSERT(count >= 1);
    for (int64_t size = 2 * count; size <= count_full; size *= 2) {
        mask /= 2;
    }
    const int64_t bits = tpcc_draw(prng, 0, mask);
    return ((bits | tpcc_draw(prng, 1, count)) + shift) % count + 1;
}

/* The shifts differ, so that the most common names are not also the most requested. */
int64_t tpcc_draw_last_name(struct kv_prng *prng, const struct tpcc_sizes *sizes, bool is_loading)
{
    return draw_skewed(prng, tpcc_last_names(sizes), 1000, 255, is_loading ? 157 : 223);
}

static enum tpcc_kind draw_kind(struct kv_prng *prng)
{
    int64_t rest = tpcc_draw(prng, 1, 100);
    for (enum tpcc_kind kind = 0; kind < TPCC_KINDS; kind++) {
        rest -= MIX_PERCENT[kind];
        if (rest <= 0) {
            return kind;
        }
    }
    KV_UNREACHABLE();
}

static int64_t draw_warehouse(struct kv_prng *prng, const struct tpcc_settings *settings,
                              int64_t home, uint32_t remote_percent)
{
    const int64_t count = settings->sizes.warehouses;
    if (settings->is_local || count == 1 || !kv_prng_chance(prng, remote_percent, 100)) {
        return home;
    }
    const int64_t other = tpcc_draw(prng, 1, count - 1);
    return other < home ? other : other + 1;
}

static bool has_item(const struct tpcc_request *request, int64_t item)
{
    for (uint32_t i = 0; i < request->line_count; i++) {
        if (request->lines[i].item == item) {
            return true;
        }
    }
    return false;
}

static void draw_lines(struct kv_prng *prng, const struct tpcc_settings *settings,
                       struct tpcc_request *request)
{
    const int64_t count = tpcc_draw(prng, 5, TPCC_LINES_MAX);
    while (request->line_count < count) {
        struct tpcc_line line;
        line.item = draw_skewed(prng, settings->sizes.items, TPCC_ITEMS_FULL, 8191, 7911);
        line.supplier = draw_warehouse(prng, settings, request->warehouse, 1);
        line.quantity = tpcc_draw(prng, 1, 10);
        if (!has_item(request, line.item)) {
            request->lines[request->line_count++] = line;
        }
    }
    KV_ASSERT(request->line_count > 0);
    if (kv_prng_chance(prng, 1, 100)) { /* A mistyped item rolls the order back. */
        request->lines[request->line_count - 1].item = settings->sizes.items + 1;
    }
}

static struct tpcc_customer draw_customer(struct kv_prng *prng,
                                          const struct tpcc_settings *settings,
                                          const struct tpcc_request *request)
{
    struct tpcc_customer customer = {.warehouse = request->warehouse,
                                     .district = request->district};
    if (request->kind == TPCC_PAYMENT) {
        customer.warehouse = draw_warehouse(prng, settings, request->warehouse, 15);
    }
    if (customer.warehouse != request->warehouse) {
        customer.district = tpcc_draw(prng, 1, TPCC_DISTRICTS);
    }
    if (request->kind != TPCC_NEW_ORDER && kv_prng_chance(prng, 60, 100)) {
        customer.last_name = tpcc_draw_last_name(prng, &settings->sizes, /* is_loading */ false);
    } else {
        customer.id = draw_skewed(prng, settings->sizes.customers, TPCC_CUSTOMERS_FULL, 1023, 259);
    }
    return customer;
}

void tpcc_draw_request(struct kv_prng *prng, const struct tpcc_settings *settings, int64_t terminal,
                       struct tpcc_request *ret)
{
    KV_ASSERT(terminal < settings->terminals * settings->sizes.warehouses);
    *ret = (struct tpcc_request){.warehouse = terminal / settings->terminals + 1};
    ret->kind = settings->only == TPCC_KINDS ? draw_kind(prng) : settings->only;
    ret->district = ret->kind == TPCC_STOCK_LEVEL ? terminal % TPCC_DISTRICTS + 1
                                                  : tpcc_draw(prng, 1, TPCC_DISTRICTS);
    ret->customer = draw_customer(prng, settings, ret);
    ret->amount = tpcc_draw(prng, 100, 500000);
    ret->carrier = tpcc_draw(prng, 1, 10);
    ret->threshold = tpcc_draw(prng, 10, 20);
    if (ret->kind == TPCC_NEW_ORDER) {
        draw_lines(prng, settings, ret);
    }
}
