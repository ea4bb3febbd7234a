/* SPDX-License-Identifier: Apache-2.0 */
/* budget: see the header. The estimates are upper bounds for jansson on 64 bits. */
#include "client/gate/access/budget.h"

#include <malloc.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/format/reserved.h"
#include "client/gate/access/account.h"
#include "multicast/base/limits.h"
#include "multicast/net/socket_buffer.h"

/* Without a limit, all budgets and caches together take about FULL_BYTES. Beside them the process
 * needs FIXED_BYTES to check a password. Below 1 / SCALE_MAX they would cost too much speed. */
#define FULL_BYTES  (2048 * GATE_MIB)
#define FIXED_BYTES (64 * GATE_MIB)
#define SCALE_MAX   16

/* A reservation's size determines the part of the memory that it may fill. */
#define TINY_BYTES   ((size_t)64 * 1024)
#define MEDIUM_BYTES (5 * GATE_MIB)
#define MEDIUM_PART  304
#define LARGE_PART   224
#define SPARE_PART   144

/* The descriptors that are not in the budget: for idle clients, background work and refusals. */
#define SPARE_FILES_PARTS 8

/* Resident memory of an HTTP connection with its thread, and of a request with its own client. */
#define CONNECTION_BYTES ((size_t)96 * 1024)
#define WAITER_BYTES     ((size_t)320 * 1024)

/* HTTP connections, which have a thread each, and HTTP requests in progress. */
#define CONNECTIONS_MAX 2048
#define WORKING_MAX     512

/* Between two calls of is_wanted that run a client. Other waits are many, and look less often. */
#define RUN_LOOK_MS 20

/* Between two log lines about one limit. */
#define LOG_PAUSE_US 60000000

#define TIME_IS_UP   "timeout_ms passed while the request waited in the gateway; not executed"

/* Freed JSON values stay in one arena of malloc, where other threads cannot use them. */
#define TRIMMED_BYTES_MIN (8 * GATE_MIB)

/* JSON values in one request. A cas step with three operands in hex has eight. */
#define VALUES_MAX (8 * KV_TXN_STEPS_MAX + 4096)

/* A JSON value without its text; an empty object is the largest. */
#define VALUE_BYTES ((size_t)300)

/* Copies of a line: in jansson's lexer, as values, decoded, in the command and in its frames. */
#define PARSING_COPIES 7
#define FLYING_COPIES  4

/* Rows of one answer. Each is an array of two strings or {"hex": ...} objects. */
#define SCAN_ROWS_MAX 100000
#define ROW_BYTES     (3 * VALUE_BYTES)

/* Keys and values: of a scan, whose last page begins below 16 MiB; and of other answers. */
#define SCAN_VALUES_MAX   18
#define ANSWER_VALUES_MAX (KV_BODY_BYTES_MAX / KV_VALUE_BYTES_MAX)

/* A value and its key in hex. */
#define LARGEST_BYTES (2 * (GATE_MIB + KV_KEY_BYTES_MAX))

static const struct {
    uint64_t most;
    bool scales, waits_at_most;
    const char *refusal;
    size_t unit_bytes; /* not 0: no more of them than the memory limit holds */
} pools[ADMISSION_POOLS] = {
    [ADMISSION_DESCRIPTORS] = {.waits_at_most = true,
                               .refusal = "the gateway is near its limit on open files; not "
                                          "executed, try again, or raise that limit"},
    [ADMISSION_CONNECTIONS] = {CONNECTIONS_MAX, .unit_bytes = CONNECTION_BYTES,
                               .refusal = "the gateway has reached its limit on HTTP connections; "
                                          "not executed, close idle ones or use another gateway"},
    [ADMISSION_WAITERS] =
        {1536, .unit_bytes = WAITER_BYTES,
         .refusal =
             "the gateway has no memory for more requests that wait; not executed, try again"},
    [ADMISSION_BODIES] = {128 * GATE_MIB, .scales = true,
                          .refusal = "the gateway's memory for request bodies is exhausted; not "
                                     "executed, try again"},
    [ADMISSION_REQUESTS] = {WORKING_MAX, .refusal =
                                             "the gateway has reached its limit of 512 requests at "
                                             "once; not executed, try again"},
    [ADMISSION_STALLED] = {.most = 1024}, /* a further one keeps its place among the requests */
    [ADMISSION_LOCK_WAITERS] = {512, .refusal = "the gateway has reached its limit of 512 requests "
                                                "that wait for locks; not executed, try again"},
    [ADMISSION_UNOPENED] = {HTTP_WATCHES_MAX, .unit_bytes = CONNECTION_BYTES,
                            .refusal = "the gateway has no memory for more watches that wait to "
                                       "open; try again, or raise its memory limit"},
    [ADMISSION_OPENINGS] = {512, .scales = true, .waits_at_most = true,
                            .refusal = "too many watches are opening or catching up; try again, or "
                                       "raise the gateway's memory limit if it has one"},
    /* The three limits on requests and openings together. */
    [ADMISSION_CLIENTS] = {2048, .scales = true, .waits_at_most = true,
                           .refusal = "the gateway has no memory for more connections to the "
                                      "cluster; not executed, try again"},
    [ADMISSION_MEMORY] = {320 * GATE_MIB, .scales = true, .waits_at_most = true,
                          .refusal = "the gateway's request memory is exhausted; not executed, try "
                                     "again"},
};

struct gate_budget {
    _Atomic uint64_t used[ADMISSION_POOLS], logged_us[ADMISSION_POOLS], files;
    pthread_mutex_t mutex; /* protects the core, all users and the waiting tickets */
    struct admission core;
};

size_t gate_scaled(const struct gate *gate, size_t full)
{
    if (gate->memory_bytes == 0 || gate->memory_bytes >= FIXED_BYTES + FULL_BYTES) {
        return full;
    }
    const size_t spare = gate->memory_bytes - MIN(gate->memory_bytes, FIXED_BYTES);
    return MAX(full / SCALE_MAX, full * spare / FULL_BYTES);
}

size_t gate_capped(const struct gate *gate, size_t full)
{
    return gate->memory_bytes == 0 ? full : MIN(full, gate->memory_bytes / 4 * 3);
}

/* A bound on unsent bytes does not slow a long link, as one on the send buffer would. */
void gate_fit_socket(const struct gate *gate, int socket, uint32_t *present)
{
    const uint32_t share = socket_buffer_share(gate->memory_bytes, gate->client_sockets);
    if (share != *present) {
        (void)setsockopt(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){(int)share}, sizeof(int));
        socket_buffer_fit(socket, share, present);
    }
}

/* With the mutex. */
static void step(struct gate_budget *budget, struct admission_event event)
{
    struct admission_tickets decided;
    const struct admission_ticket *ticket;
    event.now_us = kv_now_us();
    admission_step(&budget->core, &event, &decided);
    atomic_store_explicit(&budget->used[event.claim.pool],
                          budget->core.pools[event.claim.pool].used, memory_order_relaxed);
    TAILQ_FOREACH(ticket, &decided, in_list)
    {
        pthread_cond_signal(((const struct gate_share *)ticket)->decided);
    }
}

static uint64_t most_of(const struct gate *gate, enum admission_pool pool)
{
    const size_t unit = pools[pool].unit_bytes;
    return unit == 0 ? pools[pool].most : gate_capped(gate, pools[pool].most * unit) / unit;
}

uint64_t gate_budget_follow_files(const struct gate *gate)
{
    struct gate_budget *budget = gate->budget;
    const uint64_t files = (uint64_t)sysconf(_SC_OPEN_MAX);
    const uint64_t most = files - files / SPARE_FILES_PARTS;
    if (atomic_exchange(&budget->files, files) != files) {
        pthread_mutex_lock(&budget->mutex);
        step(budget, (struct admission_event){.kind = ADMISSION_EVENT_LIMIT,
                                              .claim.pool = ADMISSION_DESCRIPTORS,
                                              .limit = {most, most, /* waits_at_most */ true}});
        pthread_mutex_unlock(&budget->mutex);
    }
    return files;
}

void gate_budget_open(struct gate *gate)
{
    gate->budget = kv_alloc_zero(1, sizeof *gate->budget);
    pthread_mutex_init(&gate->budget->mutex, NULL);
    admission_init(&gate->budget->core);
    for (enum admission_pool pool = 0; pool < ADMISSION_POOLS; pool++) {
        const struct admission_limit limit = {most_of(gate, pool), gate_budget_limit(gate, pool),
                                              pools[pool].waits_at_most};
        step(gate->budget, (struct admission_event){
                               .kind = ADMISSION_EVENT_LIMIT, .claim.pool = pool, .limit = limit});
    }
    (void)gate_budget_follow_files(gate);
}

void gate_budget_close(struct gate *gate)
{
    kv_free(gate->budget);
    gate->budget = NULL;
}

uint64_t gate_budget_used(const struct gate *gate, enum admission_pool pool)
{
    return gate->budget->used[pool];
}

uint64_t gate_budget_limit(const struct gate *gate, enum admission_pool pool)
{
    if (pool == ADMISSION_DESCRIPTORS) {
        const uint64_t files = gate->budget->files;
        return files - files / SPARE_FILES_PARTS;
    }
    return pools[pool].scales ? gate_scaled(gate, pools[pool].most) : most_of(gate, pool);
}

/* ---- Shares ---- */

struct gate_share gate_share_of(struct gate *gate, struct gate_account *account)
{
    return (struct gate_share){.ticket.user = gate_account_holdings(account), .gate = gate};
}

static bool is_wanted(const struct gate_share *share)
{
    return !share->gate->stopping && (share->is_wanted == NULL || share->is_wanted(share->context));
}

/* With the mutex. is_wanted may change what other shares hold, so it runs without. */
static void await_verdict(struct gate_share *share)
{
    struct gate_budget *budget = share->gate->budget;
    struct admission_ticket *ticket = &share->ticket;
    pthread_cond_t decided = PTHREAD_COND_INITIALIZER;
    bool wanted = true;
    share->decided = &decided;
    while (ticket->verdict == ADMISSION_WAITS && wanted) {
        pthread_mutex_unlock(&budget->mutex);
        wanted = is_wanted(share) && kv_now_us() < ticket->claim.until_us;
        pthread_mutex_lock(&budget->mutex);
        const uint64_t look_us =
            kv_now_us() + UINT64_C(1000) * (share->runs_client ? RUN_LOOK_MS : GATE_LOOK_MS);
        if (ticket->verdict == ADMISSION_WAITS && wanted) {
            (void)pthread_cond_clockwait(
                &decided, &budget->mutex, CLOCK_MONOTONIC,
                &(struct timespec){(time_t)(look_us / 1000000), (long)(look_us % 1000000 * 1000)});
        }
    }
    if (ticket->verdict == ADMISSION_WAITS) {
        step(budget, (struct admission_event){
                         .kind = ADMISSION_EVENT_QUIT, .ticket = ticket, .claim = ticket->claim});
    }
    share->decided = NULL;
    pthread_cond_destroy(&decided);
}

static void log_seldom(_Atomic uint64_t *logged_us, const char *kind, const char *text)
{
    const uint64_t now_us = kv_now_us();
    uint64_t last_us = *logged_us;
    if ((last_us == 0 || last_us + LOG_PAUSE_US < now_us) &&
        atomic_compare_exchange_strong(logged_us, &last_us, now_us)) {
        (void)fprintf(stderr, "kvgate: %s: %s\n", kind, text);
    }
}

void gate_log_limit(_Atomic uint64_t *logged_us, const char *text)
{
    log_seldom(logged_us, "at a limit", text);
}

void gate_log_warning(_Atomic uint64_t *logged_us, const char *text)
{
    log_seldom(logged_us, "warning", text);
}

static bool take(struct gate_share *share, struct admission_claim claim)
{
    struct gate_budget *budget = share->gate->budget;
    struct admission_ticket *ticket = &share->ticket;
    if (claim.amount == 0) {
        return true;
    }
    pthread_mutex_lock(&budget->mutex);
    step(budget,
         (struct admission_event){.kind = ADMISSION_EVENT_CLAIM, .ticket = ticket, .claim = claim});
    const bool waits = ticket->verdict == ADMISSION_WAITS;
    if (waits) {
        await_verdict(share);
    }
    pthread_mutex_unlock(&budget->mutex);
    bool granted = ticket->verdict == ADMISSION_GRANTED;
    if (granted && waits && !is_wanted(share)) {
        gate_share_hold(share, claim.pool, ticket->held[claim.pool] - claim.amount);
        granted = false;
    }
    if (!granted) {
        share->refusal = pools[claim.pool].refusal;
    }
    return granted;
}

bool gate_share_await(struct gate_share *share, enum admission_pool pool, uint64_t amount,
                      uint32_t part)
{
    const uint64_t timeout_us = kv_now_us() + 1000 * share->gate->timeout_ms;
    const uint64_t until_us = share->until_us == 0 ? timeout_us : MIN(share->until_us, timeout_us);
    const bool granted = take(share, (struct admission_claim){pool, amount, part, until_us});
    if (!granted && share->until_us != 0 && kv_now_us() >= share->until_us) {
        share->refusal = TIME_IS_UP;
    } else if (!granted) {
        gate_log_limit(&share->gate->budget->logged_us[pool], share->refusal);
    }
    return granted;
}

bool gate_share_try(struct gate_share *share, enum admission_pool pool, uint64_t amount,
                    uint32_t part)
{
    return take(share, (struct admission_claim){.pool = pool, .amount = amount, .part = part});
}

bool gate_share_insist(struct gate_share *share, enum admission_pool pool, uint64_t amount,
                       uint32_t part)
{
    const bool granted = gate_share_try(share, pool, amount, part);
    if (!granted) {
        gate_log_limit(&share->gate->budget->logged_us[pool], share->refusal);
    }
    return granted;
}

void gate_share_hold(struct gate_share *share, enum admission_pool pool, uint64_t amount)
{
    struct gate_budget *budget = share->gate->budget;
    if (share->ticket.held[pool] != amount) {
        pthread_mutex_lock(&budget->mutex);
        step(budget, (struct admission_event){.kind = ADMISSION_EVENT_HOLD,
                                              .ticket = &share->ticket,
                                              .claim = {.pool = pool, .amount = amount}});
        pthread_mutex_unlock(&budget->mutex);
    }
}

void gate_share_close(struct gate_share *share)
{
    gate_share_release(share, 0);
    for (enum admission_pool pool = 0; pool < ADMISSION_POOLS; pool++) {
        gate_share_hold(share, pool, 0);
    }
}

/* ---- Memory ---- */

static uint32_t part_for(size_t bytes, uint32_t medium)
{
    if (bytes <= TINY_BYTES) {
        return ADMISSION_WHOLE;
    }
    return bytes <= MEDIUM_BYTES ? medium : LARGE_PART;
}

bool gate_share_add(struct gate_share *share, size_t bytes)
{
    return gate_share_await(share, ADMISSION_MEMORY, bytes, part_for(bytes, MEDIUM_PART));
}

bool gate_share_try_add(struct gate_share *share, size_t bytes)
{
    return gate_share_try(share, ADMISSION_MEMORY, bytes, part_for(bytes, MEDIUM_PART));
}

bool gate_share_add_event(struct gate_share *share, size_t bytes)
{
    return gate_share_await(share, ADMISSION_MEMORY, bytes, part_for(bytes, LARGE_PART));
}

void gate_share_release(struct gate_share *share, size_t kept_bytes)
{
    if (gate_share_bytes(share) >= kept_bytes + TRIMMED_BYTES_MIN) {
        (void)malloc_trim(0);
    }
    gate_share_set(share, kept_bytes);
}

void gate_share_set(struct gate_share *share, size_t bytes)
{
    gate_share_hold(share, ADMISSION_MEMORY, bytes);
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

static size_t count_reads(const kv_step *steps, uint32_t count)
{
    size_t reads = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (steps[i].code == KV_STEP_GET) {
            reads++;
        }
    }
    return reads;
}

/* The most that an answer takes as JSON values. Lowers the limit of a scan. */
static size_t answer_bytes_of(kv_op *op)
{
    size_t rows = (size_t)op->count + op->step_count + op->otherwise_count;
    size_t values = 0;
    if (op->code == KV_OP_SCAN || op->code == KV_OP_HISTORY) {
        op->limit = (uint32_t)least(op->limit, SCAN_ROWS_MAX);
        rows = op->limit == 0 ? KV_SCAN_ROWS_MAX : op->limit;
        values = op->limit == 0 ? 2 : least(rows, SCAN_VALUES_MAX); /* no limit: one page */
    } else if (op->code == KV_OP_MGET) {
        values = least(op->count, ANSWER_VALUES_MAX);
    } else if (op->code == KV_OP_TXN) {
        values = least(count_reads(op->steps, op->step_count) +
                           count_reads(op->otherwise, op->otherwise_count),
                       ANSWER_VALUES_MAX);
    } else {
        /* Calls that wait must not keep out the one that would wake them. */
        values = op->code == KV_OP_GET || (op->code == KV_OP_CALL && op->number == 0);
    }
    return values * LARGEST_BYTES + rows * ROW_BYTES + (size_t)4 * KV_ANSWER_VALUE_BYTES_MAX;
}

size_t gate_scan_bytes(uint32_t *limit)
{
    kv_op op = {.code = KV_OP_SCAN, .limit = *limit};
    const size_t bytes = answer_bytes_of(&op);
    *limit = op.limit;
    return bytes;
}

size_t gate_page_bytes(uint32_t rows, size_t bytes)
{
    return rows * ROW_BYTES + 3 * bytes; /* once as it is, and twice that in hex */
}

bool gate_has_spare_memory(const struct gate *gate)
{
    return gate_budget_used(gate, ADMISSION_MEMORY) <=
           gate_budget_limit(gate, ADMISSION_MEMORY) / 4;
}

/* NOLINTNEXTLINE(misc-no-recursion): requests nest KVCTL_NESTING_MAX deep at most */
size_t gate_json_bytes(const json_t *json)
{
    json_t *parent = (json_t *)json; /* jansson iterates only over what may be changed */
    size_t bytes =
        (json_is_object(json) ? VALUE_BYTES : VALUE_BYTES / 3) + json_string_length(json);
    for (size_t i = 0; i < json_array_size(json); i++) {
        bytes += gate_json_bytes(json_array_get(json, i));
    }
    for (void *at = json_object_iter(parent); at != NULL; at = json_object_iter_next(parent, at)) {
        bytes += strlen(json_object_iter_key(at)) + gate_json_bytes(json_object_iter_value(at));
    }
    return bytes;
}

/* ---- Lines ---- */

static bool add_for_line(struct gate_share *share, size_t bytes, bool waits)
{
    return waits ? gate_share_add(share, bytes)
                 : gate_share_try(share, ADMISSION_MEMORY, bytes, SPARE_PART);
}

/* A lock's timeout_ms is its time in line, which begins later. */
static uint64_t deadline_of(const struct kvctl_operation *operation, uint64_t arrived_us)
{
    return operation->timeout_ms == 0 || operation->op.code == KV_OP_LOCK
               ? 0
               : arrived_us + 1000 * (uint64_t)operation->timeout_ms;
}

static bool parse(kv_slice line, struct gate_line_options options, struct kvctl_operation *ret)
{
    const bool valid =
        format_operation_parse_as(ret, options.op, (const char *)line.data, line.size);
    ret->op.deadline_us = deadline_of(ret, options.arrived_us);
    return valid;
}

/* Lines that waited for more room while they kept theirs would wait for each other. So this one
 * gives up all but its id, and is parsed again. */
static enum gate_line await_answer_room(struct gate_share *share, size_t before, kv_slice line,
                                        struct gate_line_options options,
                                        struct kvctl_operation *ret)
{
    const size_t line_bytes = gate_share_bytes(share) - before;
    const size_t answer_bytes = answer_bytes_of(&ret->op);
    json_t *id = json_incref(ret->id);
    share->until_us = ret->op.deadline_us;
    format_operation_close(ret);
    ret->id = id;
    gate_share_set(share, before + gate_json_bytes(id));
    const bool granted = options.waits && gate_share_add(share, line_bytes + answer_bytes);
    share->until_us = 0;
    if (!granted) {
        gate_share_set(share, before);
        return GATE_LINE_BUSY;
    }
    format_operation_close(ret);
    if (!parse(line, options, ret)) {
        return GATE_LINE_INVALID;
    }
    gate_share_set(share, before + line_bytes + answer_bytes_of(&ret->op));
    return GATE_LINE_READY;
}

enum gate_line gate_line_parse(struct gate_share *share, kv_slice line,
                               struct gate_line_options options, struct kvctl_operation *ret)
{
    const size_t before = gate_share_bytes(share);
    const size_t values = 1 + format_json_scan_all(line).values;
    const size_t size = least(line.size, (size_t)KVCTL_LINE_BYTES_MAX); /* more is not parsed */
    if (values > VALUES_MAX) {
        (void)snprintf(ret->error, sizeof ret->error, "a request can have at most %d JSON values",
                       VALUES_MAX);
        return GATE_LINE_TOO_LARGE;
    }
    if (!add_for_line(share, PARSING_COPIES * size + values * VALUE_BYTES, options.waits)) {
        return GATE_LINE_BUSY;
    }
    const bool valid = parse(line, options, ret);
    gate_share_set(share, before + FLYING_COPIES * size + values * VALUE_BYTES);
    if (!valid) {
        return GATE_LINE_INVALID;
    }
    if (options.hides_receipts && format_names_receipt(&ret->op)) {
        (void)snprintf(ret->error, sizeof ret->error, GATE_RECEIPT_TEXT);
        return GATE_LINE_INVALID;
    }
    if (ret->op.deadline_us != 0 && kv_now_us() >= ret->op.deadline_us) {
        share->refusal = TIME_IS_UP;
        gate_share_set(share, before);
        return GATE_LINE_BUSY;
    }
    if (options.sends_at_once && ret->op.code != KV_OP_SCAN) {
        return GATE_LINE_READY;
    }
    const size_t answer_bytes = answer_bytes_of(&ret->op);
    const bool fits = options.waits ? gate_share_try_add(share, answer_bytes)
                                    : add_for_line(share, answer_bytes, /* waits */ false);
    return fits ? GATE_LINE_READY : await_answer_room(share, before, line, options, ret);
}

json_t *gate_busy_json(const struct gate_share *share, const struct kvctl_operation *operation)
{
    return json_pack("{sO? ss sn ss ss}", "id", operation->id, "status", "failed", "result",
                     "error", kv_status_name(KV_BUSY), "text", share->refusal);
}
