/* SPDX-License-Identifier: Apache-2.0 */
/* calls_store: closed loops of calls on a cluster, on one tag for each mode, beside transactions on
 * the same rows. */
#include <stdio.h>
#include <string.h>

#include "bench/micro/calls.h"
#include "client/lib/kv.h"

#define ROUND_US   500000
#define FLYING_MAX 64
/* Latencies that are kept of a round. */
#define SAMPLES_MAX 65536

/* The first one is for transactions. */
static const char *const tags[] = {"{txn}", "{order}", "{turns}", "{verify}", "{auto}"};
enum { TXN, ORDER, TURNS, VERIFY, AUTO, WAYS };

struct loop {
    kv_client *client;
    struct calls_load load;
    uint32_t flying, way;
    struct kv_prng prng;
    uint64_t until_us;
    uint32_t done;
    kv_status failure;
    double samples[SAMPLES_MAX];
};

struct flight {
    struct loop *loop;
    uint64_t began_us;
};

static void submit(struct flight *flight);

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct flight *flight = context;
    struct loop *loop = flight->loop;
    (void)result;
    loop->samples[loop->done++ % SAMPLES_MAX] = (double)(kv_now_us() - flight->began_us);
    loop->failure = status != KV_OK ? status : loop->failure;
    if (status == KV_OK && kv_now_us() < loop->until_us) {
        submit(flight);
    }
}

static void submit(struct flight *flight)
{
    struct loop *loop = flight->loop;
    const struct calls_order order = calls_draw(&loop->load, &loop->prng);
    const char *tag = tags[loop->way];
    char keys[CALLS_ROWS_MAX][48];
    kv_bytes names[CALLS_ROWS_MAX];
    kv_step steps[CALLS_ROWS_MAX];
    for (int i = 0; i < order.taken; i++) {
        const int size = snprintf(keys[i], sizeof keys[i], "%s%s", tag, order.rows[i]);
        names[i] = kv_bytes_of(order.rows[i], strlen(order.rows[i]));
        steps[i] =
            kv_step_number(KV_STEP_INCR, kv_bytes_of(keys[i], (size_t)size), i % 2 == 0 ? -1 : 1);
    }
    const kv_op txn = {.code = KV_OP_TXN, .steps = steps, .step_count = order.taken};
    const kv_op call = {.code = KV_OP_CALL,
                        .key = {tag, strlen(tag)},
                        .expect = {"work", strlen("work")},
                        .value = {&order, sizeof order},
                        .keys = names,
                        .count = order.taken};
    flight->began_us = kv_now_us();
    const kv_status status =
        kv_submit(loop->client, loop->way == TXN ? &txn : &call, on_done, flight);
    loop->failure = status != KV_OK ? status : loop->failure;
}

struct figures {
    double rate[CALLS_ROUNDS_MAX], p50[CALLS_ROUNDS_MAX], p99[CALLS_ROUNDS_MAX];
};

static void run_round(struct loop *loop, uint32_t round, struct figures *ret)
{
    struct flight flights[FLYING_MAX];
    const uint64_t began_us = kv_now_us();
    loop->until_us = began_us + ROUND_US;
    loop->done = 0;
    kv_prng_init(&loop->prng, round);
    for (uint32_t i = 0; i < loop->flying; i++) {
        flights[i].loop = loop;
        submit(&flights[i]);
    }
    while (kv_client_outstanding(loop->client) > 0) {
        (void)kv_client_run(loop->client, -1);
    }
    const uint32_t kept = loop->done < SAMPLES_MAX ? loop->done : SAMPLES_MAX;
    ret->rate[round] = loop->done * 1e6 / (double)(kv_now_us() - began_us);
    ret->p50[round] = calls_median(loop->samples, kept);
    ret->p99[round] = loop->samples[kept * 99 / 100];
}

static void print_ratio(const double *above, const double *below, uint32_t rounds)
{
    double ratios[CALLS_ROUNDS_MAX];
    for (uint32_t round = 0; round < rounds; round++) {
        ratios[round] = above[round] / below[round];
    }
    const double median = calls_median(ratios, rounds);
    printf(" %.2f (%.2f-%.2f) |", median, ratios[0], ratios[rounds - 1]);
}

static void measure(struct loop *loop, uint32_t flying, struct calls_load load, uint32_t rounds)
{
    struct figures of[WAYS] = {0};
    loop->load = load;
    loop->flying = flying;
    for (uint32_t i = 0; i < rounds * WAYS; i++) {
        loop->way = i % WAYS;
        run_round(loop, i / WAYS, &of[loop->way]);
        if (loop->failure != KV_OK) {
            return;
        }
    }
    printf("| %s, %u in flight |", load.name, flying);
    print_ratio(of[AUTO].p50, of[TXN].p50, rounds);
    print_ratio(of[TURNS].rate, of[ORDER].rate, rounds);
    print_ratio(of[VERIFY].rate, of[TURNS].rate, rounds);
    printf(" %.0f | %.0f | %.0f |\n", calls_median(of[AUTO].rate, rounds),
           calls_median(of[AUTO].p50, rounds), calls_median(of[AUTO].p99, rounds));
}

int calls_store(const char *endpoints, uint32_t rounds)
{
    static struct loop loop;
    const struct calls_load nothing = {"computes nothing", .rows = 1000, .taken = 2};

    loop.failure = kv_client_open(endpoints, NULL, &loop.client);
    if (loop.failure == KV_OK) {
        puts("| load | p50: auto to txn | calls/s: turns to order | verify to turns | auto: "
             "calls/s | p50, us | p99, us |\n|---|---|---|---|---|---|---|");
        measure(&loop, 1, nothing, rounds);
        measure(&loop, FLYING_MAX, nothing, rounds);
        measure(&loop, FLYING_MAX,
                (struct calls_load){"sleeps 1 ms", .us = 1000, .rows = 1000, .taken = 2,
                                    .sleeps = true},
                rounds);
    }
    if (loop.failure != KV_OK) {
        fprintf(stderr, "kvcalls: %s\n", kv_status_text(loop.failure));
    }
    kv_client_close(&loop.client);
    return loop.failure != KV_OK;
}
