/* SPDX-License-Identifier: Apache-2.0 */
/* The closed loop of an application's virtual clients. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdarg.h>
#include <string.h>
#include <time.h>

#include "bench/apps/service.h"
#include "bench/load/interrupt.h"
#include "bench/load/usage.h"
#include "multicast/base/assert.h"
#include "multicast/base/bytes.h"
#include "multicast/base/decimal.h"

/* Longest stay in the library before the clock is looked at. */
#define TURN_MS 10

/* How long the beginning and the end wait for answers. */
#define INSIST_US           (60 * UINT64_C(1000000))

#define OBSERVER_TIMEOUT_MS 500
#define OBSERVER_PAUSE_MS   20
#define STATUS_TIMEOUT_MS   2000

#define SECOND_US           1000000

void service_complain(struct service *service, const char *format, ...)
{
    va_list arguments;

    if (service->result->wrong) {
        return;
    }
    service->result->wrong = true;
    va_start(arguments, format);
    vsnprintf(service->result->verdict, sizeof service->result->verdict, format, arguments);
    va_end(arguments);
}

bool service_number(const kv_result *result, uint32_t row, int64_t *ret)
{
    const kv_bytes value = kv_result_value(result, row);

    return kv_decimal_parse_signed(kv_slice_of(value.data, value.size), ret);
}

kv_status service_insist(struct service *service, const kv_op *op, kv_result **ret)
{
    const uint64_t until = kv_now_us() + INSIST_US;
    kv_status status;

    for (;;) {
        status = kv_execute(service->client, op, ret);
        if (status == KV_OK || status == KV_NOT_FOUND || status == KV_INVALID ||
            status == KV_TOO_LARGE || kv_now_us() >= until) {
            return status;
        }
        if (ret != NULL) {
            kv_result_free(*ret);
        }
    }
}

static void count_partitions(struct service_result *all, uint64_t interval, uint32_t op,
                             uint32_t partitions)
{
    struct service_interval *counts =
        &all->intervals[interval < BENCH_TIMELINE_MAX ? interval : BENCH_TIMELINE_MAX - 1];

    counts->ok[op]++;
    counts->partitions[op] += partitions;
    counts->several += partitions > 1;
}

void service_on_done(void *context, kv_status status, kv_result *result)
{
    struct service_player *player = context;
    struct service *service = player->service;
    struct service_result *all = service->result;
    const uint64_t now = kv_now_us();
    const uint64_t interval_us = bench_interval_seconds(service->settings->seconds) * SECOND_US;
    enum bench_outcome outcome;

    KV_ASSERT(player->busy && player->op < SERVICE_OPS_MAX);
    player->busy = false;
    outcome = service->application->judge(player, status, result);
    bench_series_add(&all->series[player->op], outcome, now - player->begun_us);
    bench_timeline_add(&all->timeline, (now - service->begun_us) / interval_us,
                       outcome != BENCH_OUTCOME_OK, now - player->begun_us);
    /* The client does not learn the partitions of a command that the oracle ran for it. */
    if (outcome == BENCH_OUTCOME_OK && kv_result_partitions(result) > 0) {
        count_partitions(all, (now - service->begun_us) / interval_us, player->op,
                         kv_result_partitions(result));
    }
    all->partitions[player->op] += kv_result_partitions(result);
    all->several[player->op] += kv_result_partitions(result) > 1;
    all->in_doubt += kv_status_in_doubt(status) ? 1 : 0;
}

static uint32_t count_busy(const struct service *service)
{
    uint32_t busy = 0;

    for (uint32_t i = 0; i < service->settings->clients; i++) {
        busy += service->players[i].busy;
    }
    return busy;
}

static void show_progress(const struct service *service, uint64_t now, uint64_t *last)
{
    uint64_t done = 0, failed = 0;

    for (uint32_t i = 0; i < SERVICE_OPS_MAX; i++) {
        done += service->result->series[i].ok.count;
        failed += service->result->series[i].failed.count;
    }
    fprintf(stderr, "kvbench: %" PRIu64 " s, %" PRIu64 " ops/s, %" PRIu64 " failed\n",
            (now - service->begun_us) / SECOND_US, done - *last, failed);
    *last = done;
}

static void begin_all(struct service *service, uint64_t now)
{
    for (uint32_t i = 0; i < service->settings->clients; i++) {
        struct service_player *player = &service->players[i];

        if (!player->busy) {
            player->begun_us = now;
            player->busy = service->application->begin(player) == KV_OK;
        }
    }
    if (service->application->beside != NULL) {
        service->application->beside(service, now);
    }
}

/* A thread with a client of its own counts the keys that have moved, because the virtual clients
 * must not wait for the answer. */
struct observer {
    const struct service *service;
    kv_client *client;
    atomic_bool stops;
};

static void *observe(void *context)
{
    struct observer *observer = context;
    const struct service *service = observer->service;
    const uint64_t interval_us = bench_interval_seconds(service->settings->seconds) * SECOND_US;
    struct bench_usage usage;

    for (uint64_t next = 0; !atomic_load(&observer->stops);) {
        const uint64_t interval = (kv_now_us() - service->begun_us) / interval_us;

        if (interval >= next && interval < BENCH_TIMELINE_MAX &&
            bench_usage_read(observer->client, OBSERVER_TIMEOUT_MS, &usage) == KV_OK) {
            service->result->keys_away[interval] = usage.keys_away;
        }
        next = interval + 1;
        nanosleep(&(struct timespec){.tv_nsec = OBSERVER_PAUSE_MS * 1000000}, NULL);
    }
    return NULL;
}

static void play(struct service *service, const volatile sig_atomic_t *interrupt)
{
    const struct service_settings *settings = service->settings;
    const uint64_t begun = kv_now_us(), end = begun + settings->seconds * SECOND_US;
    struct bench_faults *faults = NULL;
    uint64_t shown = begun, last = 0, now = begun;
    bool stop = false;
    struct observer observer = {service, service->observing_client, false};
    pthread_t thread;

    service->begun_us = begun;
    const bool observes = pthread_create(&thread, NULL, observe, &observer) == 0;
    if (settings->fault_count > 0) {
        faults = bench_faults_start(settings->faults, settings->fault_count, settings->kvctl,
                                    settings->directory, begun, service->result->faults);
    }
    while (!stop || count_busy(service) > 0) {
        now = kv_now_us();
        stop = stop || now >= end || *interrupt != 0 || service->result->wrong;
        if (!stop) {
            begin_all(service, now);
        }
        if (settings->progress && now - shown >= SECOND_US) {
            shown = now;
            show_progress(service, now, &last);
        }
        if (count_busy(service) == 0) {
            nanosleep(&(struct timespec){.tv_nsec = TURN_MS * 1000000}, NULL);
        }
        kv_client_run(service->client, TURN_MS);
    }
    service->result->runtime_us = kv_now_us() - begun;
    atomic_store(&observer.stops, true);
    bench_faults_stop(&faults);
    if (observes) {
        pthread_join(thread, NULL);
    }
}

static kv_status open_service(struct service *service)
{
    const struct service_settings *settings = service->settings;
    static struct bench_usage usage;
    kv_status status;

    kv_prng_init(&service->prng, settings->seed);
    service->players = kv_alloc_zero(settings->clients, sizeof *service->players);
    for (uint32_t i = 0; i < settings->clients; i++) {
        service->players[i] = (struct service_player){.service = service, .number = i};
    }
    status = kv_client_open(service->endpoints, &service->options, &service->client);
    (void)kv_client_keep_order(service->client, false); /* The callers are unrelated. */
    if (status == KV_OK) {
        status = bench_usage_read(service->client, STATUS_TIMEOUT_MS, &usage);
        service->partitions = usage.partitions;
        service->result->partition_count = usage.partitions;
    }
    if (status == KV_OK) {
        status = kv_client_open(service->endpoints, &service->options, &service->observing_client);
    }
    return status == KV_OK ? service->application->open(service) : status;
}

enum bench_end service_run(const struct service_settings *settings, const char *endpoints,
                           const char *cluster, const volatile sig_atomic_t *interrupt,
                           struct service_result *ret, char error[BENCH_RUN_ERROR_BYTES])
{
    struct service service = {.settings = settings,
                              .application = settings->kind == SERVICE_BANK      ? &service_bank
                                             : settings->kind == SERVICE_COUNTER ? &service_counter
                                             : settings->kind == SERVICE_SHOPS   ? &service_shops
                                                                                 : &service_chirper,
                              .endpoints = endpoints,
                              .options = {.struct_size = sizeof service.options,
                                          .timeout_ms = settings->timeout_ms,
                                          .cluster_name = cluster,
                                          .policy = settings->policy},
                              .error = error,
                              .result = ret};
    enum bench_end end = BENCH_END_OK;
    kv_status status;

    error[0] = '\0';
    *ret = (struct service_result){.op_names = service.application->op_names};
    for (uint32_t i = 0; i < BENCH_TIMELINE_MAX; i++) {
        ret->keys_away[i] = -1;
    }
    status = open_service(&service);
    if (status == KV_OK) {
        bench_end_setup();
        play(&service, interrupt);
        status = ret->wrong ? KV_OK : service.application->finish(&service);
    }
    if (error[0] != '\0') {
        end = BENCH_END_UNAVAILABLE;
    } else if (status != KV_OK) {
        snprintf(error, BENCH_RUN_ERROR_BYTES, "the keys cannot be used: %s: %s",
                 kv_status_text(status), kv_client_error(service.client));
        end = BENCH_END_UNAVAILABLE;
    } else {
        snprintf(ret->stats, sizeof ret->stats, "%s", kv_client_stats_json(service.client));
    }
    service.application->close(&service);
    kv_client_close(&service.client);
    kv_client_close(&service.observing_client);
    kv_free(service.players);
    if (end == BENCH_END_OK && ret->wrong) {
        end = BENCH_END_FAILURES;
    }
    return end == BENCH_END_OK && *interrupt != 0 ? BENCH_END_INTERRUPTED : end;
}
