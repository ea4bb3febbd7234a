/* SPDX-License-Identifier: Apache-2.0 */
/* kvcalls: closed loops of calls on a cluster, with one tag for each mode, in interleaved rounds.
 * bench/scripts/calls.py prepares the cluster. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/micro/calls.h"
#include "client/lib/kv.h"
#include "multicast/base/prng.h"

#define ROUNDS_MAX 99
#define FLYING_MAX 192
#define ROWS       10000
#define FEW_ROWS   1000
#define TIMEOUT_MS 120000

/* A round is measured after this part of its time has passed. */
#define WARM_PART 4

struct load {
    const char *name;
    uint32_t us;
    enum calls_shape shape;
    uint8_t least, most; /* rows of one call */
    enum { EVEN, FEW, ZIPF, HOT } spread;
    bool has_tail;   /* one call in twenty is 50 times longer */
    uint32_t flying; /* 0: FLYING_MAX */
};

static const struct load sleeping[] = {
    {"always two rows", 10000, CALLS_TRANSFER, 2, 2, .spread = EVEN},
    {"one to four rows", 10000, CALLS_TRANSFER, 1, 4, .spread = EVEN},
    {"a look, then a put", 10000, CALLS_UPGRADE, 1, 1, .spread = EVEN},
    {"a cart, a counter and a new row", 10000, CALLS_CART, 1, 1, .spread = EVEN},
    {"5 % of the calls are 50 times longer", 10000, CALLS_TRANSFER, 2, 2, .has_tail = true},
    {"Zipf rows", 10000, CALLS_TRANSFER, 2, 2, .spread = ZIPF},
    {"one to four of only 1,000 rows", 10000, CALLS_TRANSFER, 1, 4, .spread = FEW},
    {"two rows, from 16 callers", 10000, CALLS_TRANSFER, 2, 2, .flying = 16},
    {"one hot row", 10000, CALLS_TRANSFER, 1, 1, .spread = HOT},
    {0},
};

static const struct load computing[] = {
    {"nothing, one call at a time", 0, CALLS_TRANSFER, 2, 2, .flying = 1},
    {"nothing", 0, CALLS_TRANSFER, 2, 2, .spread = EVEN},
    {"200 us", 200, CALLS_TRANSFER, 2, 2, .spread = EVEN},
    {"2 ms", 2000, CALLS_TRANSFER, 2, 2, .spread = EVEN},
    {"2 ms, between a look and a put of one hot row", 2000, CALLS_UPGRADE, 1, 1, .spread = HOT},
    {0},
};

/*  Only these modes get the names of the rows. */
static const struct way {
    const char *tag;
    bool declares;
} ways[] = {{"{order}", false},
            {"{declared}", true},
            {"{turns}", false},
            {"{verify}", true},
            {"{auto}", false}};
enum { ORDER, WAYS = sizeof ways / sizeof ways[0] };

struct loop {
    kv_client *client;
    const struct load *load;
    const struct way *way;
    bool sleeps;
    struct kv_prng prng;
    uint64_t done;
    uint64_t last_us; /* the end of the measurement; 0: it goes on */
    kv_status failure;
};

static uint32_t draw_row(struct loop *loop)
{
    const double share = (double)kv_prng_below(&loop->prng, 1000000) / 1e6;
    switch (loop->load->spread) {
    case EVEN:
        return (uint32_t)(share * ROWS);
    case FEW:
        return (uint32_t)(share * FEW_ROWS);
    case ZIPF:
        return (uint32_t)(pow(2 * ROWS + 1, share) / 2 - 0.5); /* with an exponent near 1 */
    case HOT:
        break;
    }
    return 0;
}

static struct calls_order draw(struct loop *loop)
{
    const struct load *load = loop->load;
    const bool is_long = load->has_tail && kv_prng_chance(&loop->prng, 1, 20);
    struct calls_order order = {.us = is_long ? 50 * load->us : load->us,
                                .shape = (uint8_t)load->shape,
                                .taken =
                                    (uint8_t)kv_prng_between(&loop->prng, load->least, load->most),
                                .sleeps = loop->sleeps};
    for (uint32_t i = 0; i < order.taken; i++) {
        (void)snprintf(order.rows[i], sizeof order.rows[i], "%hu", (uint16_t)draw_row(loop));
    }
    return order;
}

static void on_done(void *context, kv_status status, kv_result *result);

static void submit(struct loop *loop)
{
    const struct calls_order order = draw(loop);
    kv_bytes names[CALLS_ROWS_MAX + 1];
    for (uint32_t i = 0; i < order.taken; i++) {
        names[i] = kv_bytes_of(order.rows[i], strlen(order.rows[i]));
    }
    names[order.taken] = kv_bytes_of(CALLS_COUNTER, strlen(CALLS_COUNTER));
    const uint32_t known = order.taken + (order.shape == CALLS_CART ? 1U : 0U);
    const kv_op call = {.code = KV_OP_CALL,
                        .key = {loop->way->tag, strlen(loop->way->tag)},
                        .expect = {"work", strlen("work")},
                        .value = {&order, sizeof order},
                        .keys = names,
                        .count = loop->way->declares ? known : 0};
    const kv_status status = kv_submit(loop->client, &call, on_done, loop);
    loop->failure = status != KV_OK ? status : loop->failure;
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct loop *loop = context;
    (void)result;
    loop->done++;
    loop->failure = status != KV_OK ? status : loop->failure;
    if (status == KV_OK && loop->last_us == 0) {
        submit(loop);
    }
}

/* Return the calls a second. They are answered in batches, so the time runs from one answer to
 * another. */
static double run_round(struct loop *loop, uint32_t round, uint64_t us)
{
    const uint64_t from_us = kv_now_us() + us / WARM_PART;
    uint64_t first_us = 0, first_done = 0, counted = 0;
    loop->last_us = 0;
    kv_prng_init(&loop->prng, round);
    for (uint32_t i = 0; i < (loop->load->flying == 0 ? FLYING_MAX : loop->load->flying); i++) {
        submit(loop);
    }
    while (kv_client_outstanding(loop->client) > 0) {
        const uint64_t before = loop->done;
        (void)kv_client_run(loop->client, -1);
        const uint64_t now_us = kv_now_us();
        if (loop->done > before && first_us == 0 && now_us >= from_us) {
            first_us = now_us;
            first_done = loop->done;
        } else if (loop->done > before && first_us != 0 && loop->last_us == 0 &&
                   now_us >= first_us + us) {
            loop->last_us = now_us;
            counted = loop->done - first_done;
        }
    }
    return counted == 0 ? 0 : (double)counted * 1e6 / (double)(loop->last_us - first_us);
}

static int compare(const void *left, const void *right)
{
    const double a = *(const double *)left;
    const double b = *(const double *)right;
    return (a > b) - (a < b);
}

/* Print the median and the range of the rates, or of their ratios to `below`. */
static void print_cell(const double *rates, const double *below, uint32_t rounds)
{
    double values[ROUNDS_MAX];
    for (uint32_t round = 0; round < rounds; round++) {
        values[round] = below == NULL ? rates[round] : rates[round] / below[round];
    }
    qsort(values, rounds, sizeof *values, compare);
    const int digits = below == NULL ? 0 : values[rounds / 2] < 2 ? 2 : 1;
    printf(" %.*f (%.*f..%.*f) |", digits, values[rounds / 2], digits, values[0], digits,
           values[rounds - 1]);
}

static void measure(struct loop *loop, uint32_t rounds, uint64_t us)
{
    static double rates[WAYS][ROUNDS_MAX];
    for (uint32_t i = 0; i < rounds * WAYS; i++) {
        const uint32_t round = i / WAYS;
        const uint32_t way = round % 2 == 0 ? i % WAYS : WAYS - 1 - i % WAYS;
        loop->way = &ways[way];
        rates[way][round] = run_round(loop, round, us);
        if (loop->failure != KV_OK) {
            return;
        }
    }
    printf("| %s |", loop->load->name);
    for (uint32_t way = 0; way < WAYS; way++) {
        print_cell(rates[way], way == ORDER ? NULL : rates[ORDER], rounds);
    }
    puts("");
}

int main(int count, char **words)
{
    const bool is_whole = count == 5;
    const unsigned long rounds = is_whole ? strtoul(words[2], NULL, 10) : 0;
    struct loop loop = {.sleeps = is_whole && strcmp(words[1], "sleep") == 0};
    if (rounds == 0 || rounds > ROUNDS_MAX || (!loop.sleeps && strcmp(words[1], "compute") != 0)) {
        fprintf(stderr, "usage: kvcalls sleep|compute ROUNDS MS ENDPOINTS \n");
        return 2;
    }
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = TIMEOUT_MS};
    loop.failure = kv_client_open(words[4], &options, &loop.client);
    (void)kv_client_keep_order(loop.client, false); /* The callers are unrelated. */
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    puts("| load | order, calls/s | declared | turns | verify | auto |\n|---|---|---|---|---|---|");
    for (loop.load = loop.sleeps ? sleeping : computing;
         loop.load->name != NULL && loop.failure == KV_OK; loop.load++) {
        measure(&loop, (uint32_t)rounds, strtoull(words[3], NULL, 10) * 1000);
    }
    if (loop.failure != KV_OK) {
        fprintf(stderr, "kvcalls: %s\n", kv_status_text(loop.failure));
    }
    kv_client_close(&loop.client);
    return loop.failure != KV_OK;
}
