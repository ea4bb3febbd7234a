/* SPDX-License-Identifier: Apache-2.0 */
/* api_calls: see the header. The body of a CLOSE is three bytes: width, steps, count. */
#include "multicast/api/api_calls.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <sys/eventfd.h>

#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "multicast/base/hash_table.h"
#include "multicast/base/prng.h"
#include "multicast/file/resources.h"
#include "multicast/turns/turns_choice.h"
#include "multicast/turns/turns_pool.h"
#include "multicast/turns/turns_runner.h"
#include "multicast/wire/codec.h"

/* Calls without an answer, beyond which a leader says BUSY: each holds its body. */
#define CALLS_MAX 4096
/* A CLOSE that is not delivered after so long is taken for lost. */
#define CLOSE_AGAIN_US 200000
/* [G3] One runs, and the next is ready. */
#define BATCHES_AHEAD 2
#define STEPS_FIRST   2
/* [SH2] A leader may repeat its CLOSEs if commits are slow, but has no more batches than this. */
#define BATCHES_MAX (2 * BATCHES_AHEAD)

enum { CLOSE_WIDTH, CLOSE_STEPS, CLOSE_COUNT, CLOSE_BYTES };

static_assert(sizeof(multicast_mutex) == sizeof(struct turns_lock), "a mutex has room for a lock");
static_assert(sizeof(multicast_condition) == sizeof(struct turns_condition),
              "and a condition for one");

struct multicast_call {
    struct turns_task task; /* first */
    struct api_calls *calls;
    struct kv_message_key key;
    struct wire_entry *entry;
    multicast_message message;
    struct kv_prng prng;
    struct turns_row row;
    struct kv_buffer answer;
    uint32_t width, count; /* the batch's size; set only in its first call */
    kv_instant closed_at;  /* the batch's delivery, in its first call; 0 if it was loaded */
    UT_hash_handle hh;
};

struct read {
    uint64_t token;
    uint64_t behind; /* so many batches */
    struct kv_buffer body;
    TAILQ_ENTRY(read) link;
};

struct api_calls {
    kv_group_id group;
    const multicast_service *service;
    multicast_run run;
    struct api_calls_owner owner;
    /* In the order of delivery: those that have begun, those that are closed, those that are
     * open. */
    multicast_call *all, *first_closed, *first_open;
    uint64_t closed, finished; /* batches */
    TAILQ_HEAD(, read) reads;
    bool left_waiting; /* a call still waited when the last batch ended */
    bool seeks_rest;
    bool pauses; /* no batch runs, and none begins before the next tick */

    struct turns_runner runner;
    struct turns_task *tasks[TURNS_CALLS_MAX];
    struct turns_setting running;
    uint64_t took_ns;
    atomic_bool over;
    sem_t left; /* the batch's thread touches nothing any more */
    int bell_fd;

    bool leads;
    uint32_t admitted; /* calls that no CLOSE was ordered for */
    uint32_t closing;  /* CLOSEs under way */
    kv_instant lost_at;
    uint32_t cores, steps;
    struct turns_choice choice;
};

/* ---- Inside of a call ---- */

static bool take(multicast_call *call, multicast_mutex *mutex, bool shared)
{
    turns_row_before(&call->row);
    const bool held = turns_ask(
        &call->task, (struct turns_event){
                         .kind = TURNS_LOCK, .lock = (struct turns_lock *)mutex, .shared = shared});
    turns_row_behind(&call->row);
    return held;
}

bool multicast_lock(multicast_call *call, multicast_mutex *mutex)
{
    return take(call, mutex, false);
}

bool multicast_share(multicast_call *call, multicast_mutex *mutex)
{
    return take(call, mutex, true);
}

void multicast_unlock(multicast_call *call, multicast_mutex *mutex)
{
    (void)turns_ask(&call->task,
                    (struct turns_event){.kind = TURNS_UNLOCK, .lock = (struct turns_lock *)mutex});
}

bool multicast_await(multicast_call *call, multicast_condition *condition, multicast_mutex *mutex)
{
    return turns_ask(&call->task,
                     (struct turns_event){.kind = TURNS_WAIT,
                                          .lock = (struct turns_lock *)mutex,
                                          .condition = (struct turns_condition *)condition});
}

static void wake(multicast_call *call, multicast_condition *condition, uint32_t count)
{
    (void)turns_ask(&call->task,
                    (struct turns_event){.kind = TURNS_SIGNAL,
                                         .condition = (struct turns_condition *)condition,
                                         .count = count});
}

void multicast_signal(multicast_call *call, multicast_condition *condition)
{
    wake(call, condition, 1);
}

void multicast_broadcast(multicast_call *call, multicast_condition *condition)
{
    wake(call, condition, UINT32_MAX);
}

void multicast_call_answer(multicast_call *call, multicast_bytes answer)
{
    KV_ASSERT(answer.size <= MULTICAST_BODY_BYTES_MAX);
    kv_buffer_clear(&call->answer);
    kv_buffer_append(&call->answer, answer.data, answer.size);
}

uint64_t multicast_random(multicast_call *call)
{
    return kv_prng_next(&call->prng);
}

static kv_timestamp timestamp_of(const multicast_call *call)
{
    return (kv_timestamp){{call->message.clock}, {(uint16_t)call->message.clock_group}};
}

static void run_call(struct turns_task *task)
{
    multicast_call *call = (multicast_call *)task;
    call->calls->run(call->calls->service->state, call, &call->message);
}

/* ---- Batches ---- */

static void run_batch(void *context)
{
    struct api_calls *calls = context;
    const uint64_t began_ns = kv_monotonic_ns();
    (void)turns_runner_run(&calls->runner, TURNS_TURNS, calls->running.width, calls->tasks,
                           calls->running.count);
    calls->took_ns = kv_monotonic_ns() - began_ns;
    atomic_store(&calls->over, true);
    (void)eventfd_write(calls->bell_fd, 1);
    sem_post(&calls->left);
}

static void begin_batch(struct api_calls *calls)
{
    const multicast_call *first = calls->first_closed;
    calls->running = (struct turns_setting){first->width == 1 ? TURNS_ORDER : TURNS_TURNS,
                                            first->width, first->count};
    for (uint32_t i = 0; i < calls->running.count; i++) {
        calls->tasks[i] = &calls->first_closed->task;
        calls->first_closed = calls->first_closed->hh.next;
    }
    turns_pool_run(run_batch, calls);
}

static void join_batch(struct api_calls *calls)
{
    while (sem_wait(&calls->left) != 0) { /* interrupted */
    }
    atomic_store(&calls->over, false);
    calls->finished++;
}

static void free_call(struct api_calls *calls, multicast_call *call)
{
    KV_ASSERT(calls->all != NULL);
    HASH_DEL(calls->all, call);
    wire_entry_drop(&call->entry);
    kv_buffer_close(&call->answer);
    kv_free(call);
}

static void free_read(struct api_calls *calls, struct read *read)
{
    TAILQ_REMOVE(&calls->reads, read, link);
    kv_buffer_close(&read->body);
    kv_free(read);
}

static bool is_running(const struct api_calls *calls)
{
    return api_calls_unfinished(calls) > 0 && !calls->pauses;
}

static void end_batch(struct api_calls *calls, const struct node_port *port)
{
    join_batch(calls);
    calls->owner.worked(calls->owner.member, calls->took_ns);
    turns_choice_learn(&calls->choice, calls->running, calls->took_ns);
    calls->steps = 1;
    for (multicast_call *call = calls->all, *next; call != calls->first_closed; call = next) {
        next = call->hh.next;
        if (call->task.call.state == TURNS_ENDED) {
            calls->steps = call->row.longest > calls->steps ? call->row.longest : calls->steps;
            calls->owner.answer(calls->owner.member, port, call->entry, timestamp_of(call),
                                kv_buffer_slice(&call->answer));
            free_call(calls, call);
        }
    }
    calls->left_waiting = calls->all != calls->first_closed;
    calls->pauses = calls->seeks_rest && !calls->left_waiting;
    calls->seeks_rest = false;
}

/* [SH2] Tell the node when the first batch beyond a leader's limit was closed. */
static void note_backlog(const struct api_calls *calls, const struct node_port *port)
{
    uint32_t batches = is_running(calls);
    const multicast_call *call =
        api_calls_unfinished(calls) > BATCHES_MAX ? calls->first_closed : NULL;
    for (; call != NULL && (call->count == 0 || batches < BATCHES_MAX); call = call->hh.next) {
        batches += call->count > 0;
    }
    node_port_note_backlog(port,
                           call == NULL ? (kv_instant){0} : kv_instant_add(call->closed_at, 1),
                           /* is_crowded */ false);
}

/* Call this when a batch or a pause has ended. */
static void go_on(struct api_calls *calls, const struct node_port *port)
{
    struct read *read;
    while ((read = TAILQ_FIRST(&calls->reads)) != NULL && read->behind <= calls->finished) {
        calls->owner.read(calls->owner.member, port, read->token, kv_buffer_slice(&read->body));
        free_read(calls, read);
    }
    if (is_running(calls)) {
        calls->bell_fd = node_port_bell(port);
        begin_batch(calls);
    }
    note_backlog(calls, port);
}

void api_calls_open(struct api_calls *calls, struct wire_entry *entry, kv_timestamp timestamp,
                    uint64_t position)
{
    multicast_call *call = kv_alloc_zero(1, sizeof *call);
    call->calls = calls;
    call->key = kv_message_key_of(entry->id);
    call->entry = wire_entry_keep(entry);
    call->message = api_message_of(entry, timestamp, position);
    kv_prng_init(&call->prng, timestamp.clock.value * KV_GROUPS_MAX + timestamp.group.value);
    HASH_ADD(hh, calls->all, key, sizeof call->key, call);
    calls->first_open = calls->first_open == NULL ? call : calls->first_open;
    calls->first_closed = calls->first_closed == NULL ? call : calls->first_closed;
}

/* [G2] Return whether the CLOSE has made a batch. */
static bool close_batch(struct api_calls *calls, kv_slice body)
{
    multicast_call *first = calls->first_open;
    if (first == NULL || body.size != CLOSE_BYTES || body.data[CLOSE_WIDTH] == 0 ||
        body.data[CLOSE_COUNT] > TURNS_CALLS_MAX) {
        return false;
    }
    first->width = body.data[CLOSE_WIDTH];
    do {
        calls->first_open->task.call.steps = body.data[CLOSE_STEPS];
        calls->first_open = calls->first_open->hh.next;
    } while (++first->count < body.data[CLOSE_COUNT] && calls->first_open != NULL);
    calls->closed++;
    return true;
}

void api_calls_close(struct api_calls *calls, const struct node_port *port, kv_slice body)
{
    multicast_call *first = calls->first_open;
    calls->closing -= calls->closing > 0;
    if (!close_batch(calls, body)) {
        return;
    }
    first->closed_at = port->now;
    if (api_calls_unfinished(calls) == 1) {
        go_on(calls, port);
    } else {
        note_backlog(calls, port);
    }
}

uint32_t api_calls_unfinished(const struct api_calls *calls)
{
    return (uint32_t)(calls->closed - calls->finished);
}

/* ---- At a leader ---- */

enum node_admission api_calls_admit(struct api_calls *calls, kv_message_id id)
{
    const struct kv_message_key key = kv_message_key_of(id);
    const multicast_call *call = NULL;
    HASH_FIND(hh, calls->all, &key, sizeof key, call);
    if (call != NULL || HASH_COUNT(calls->all) >= CALLS_MAX) {
        return call != NULL ? NODE_RUNNING : NODE_BUSY;
    }
    calls->admitted += calls->leads;
    return NODE_ADMIT;
}

/* [G3] A CLOSE needs open calls and few unfinished batches. */
static bool wants_close(const struct api_calls *calls)
{
    return calls->leads && calls->closing + api_calls_unfinished(calls) < BATCHES_AHEAD &&
           (calls->admitted > 0 || (calls->first_open != NULL && calls->closing == 0));
}

static void order_close(struct api_calls *calls, const struct node_port *port)
{
    const struct turns_setting setting =
        turns_choose(&calls->choice, TURNS_BIT(TURNS_ORDER) | TURNS_BIT(TURNS_TURNS), calls->cores);
    const uint8_t body[CLOSE_BYTES] = {
        (uint8_t)setting.width, (uint8_t)(calls->steps < UINT8_MAX ? calls->steps : UINT8_MAX),
        (uint8_t)setting.count};
    calls->admitted -= calls->admitted < setting.count ? calls->admitted : setting.count;
    calls->closing++;
    calls->lost_at = kv_instant_add(port->now, CLOSE_AGAIN_US);
    node_port_submit(port, &(struct order_submit){
                               .id = {.sequence = kv_monotonic_ns(), .attempt = KV_ATTEMPT_OWN},
                               .destinations = kv_group_set_of(calls->group),
                               .body = kv_slice_of(body, sizeof body),
                               .by_application = true});
}

void api_calls_tick(struct api_calls *calls, const struct node_port *port)
{
    if (port->leads != calls->leads || kv_instant_reached(calls->lost_at, port->now)) {
        calls->closing = 0;
    }
    calls->leads = port->leads;
    if (calls->pauses) {
        calls->pauses = false;
        go_on(calls, port);
    } else if (atomic_load(&calls->over)) {
        end_batch(calls, port);
        go_on(calls, port);
    }
    if (wants_close(calls)) {
        order_close(calls, port);
    }
}

kv_instant api_calls_deadline(const struct api_calls *calls)
{
    if (calls->pauses || atomic_load(&calls->over) || wants_close(calls)) {
        return (kv_instant){0};
    }
    return calls->closing > 0 ? calls->lost_at : KV_INSTANT_NEVER;
}

/* ---- Reads ---- */

void api_calls_read(struct api_calls *calls, const struct node_port *port, uint64_t token,
                    kv_slice body)
{
    if (api_calls_unfinished(calls) == 0) {
        calls->owner.read(calls->owner.member, port, token, body);
        return;
    }
    struct read *read = kv_alloc(sizeof *read);
    *read = (struct read){.token = token, .behind = calls->closed};
    kv_buffer_append(&read->body, body.data, body.size);
    TAILQ_INSERT_TAIL(&calls->reads, read, link);
}

void api_calls_drop_read(struct api_calls *calls, uint64_t token)
{
    struct read *read = TAILQ_FIRST(&calls->reads);
    while (read->token != token) {
        read = TAILQ_NEXT(read, link);
    }
    free_read(calls, read);
}

/* ---- Checkpoints ----
 *
 *   u32 calls    each: timestamp, u64 position, u32 size, entry
 *   u32 batches  each: the body of a CLOSE */

const char *api_calls_seek_rest(struct api_calls *calls)
{
    calls->seeks_rest = is_running(calls);
    if (calls->left_waiting) {
        return "a call waits in multicast_await; let all waiting calls end now and then";
    }
    return is_running(calls) ? "a batch of calls does not end; look for a call that blocks" : NULL;
}

void api_calls_save(const struct api_calls *calls, struct kv_buffer *ret)
{
    /* [SV2] No call is half done in a copy. */
    KV_ASSERT(!is_running(calls) && calls->all == calls->first_closed);
    kv_le_write_u32(ret, HASH_COUNT(calls->all));
    for (const multicast_call *call = calls->all; call != NULL; call = call->hh.next) {
        kv_le_write_timestamp(ret, timestamp_of(call));
        kv_le_write_u64(ret, call->message.position);
        kv_le_write_u32(ret, 0);
        const size_t begin = ret->size;
        wire_entry_encode(call->entry, ret);
        kv_le_put_u32(ret->data + begin - sizeof(uint32_t), (uint32_t)(ret->size - begin));
    }
    kv_le_write_u32(ret, api_calls_unfinished(calls));
    for (const multicast_call *call = calls->all; call != NULL; call = call->hh.next) {
        const uint8_t body[CLOSE_BYTES] = {(uint8_t)call->width, (uint8_t)call->task.call.steps,
                                           (uint8_t)call->count};
        kv_buffer_append(ret, body, call->count > 0 ? sizeof body : 0);
    }
}

void api_calls_load(struct api_calls *calls, struct kv_le_reader *reader)
{
    KV_ASSERT(calls->all == NULL && api_calls_unfinished(calls) == 0);
    calls->pauses = true;
    for (uint32_t left = kv_le_read_u32(reader); left > 0 && !reader->failed; left--) {
        const kv_timestamp timestamp = kv_le_read_timestamp(reader);
        const uint64_t position = kv_le_read_u64(reader);
        const uint32_t size = kv_le_read_u32(reader);
        const kv_slice bytes = {kv_le_read_bytes(reader, size), size};
        struct wire_entry *entry = NULL;
        reader->failed = reader->failed || wire_entry_decode(bytes, &entry) != STATUS_OK;
        if (!reader->failed) {
            api_calls_open(calls, entry, timestamp, position);
            wire_entry_drop(&entry);
        }
    }
    for (uint32_t left = kv_le_read_u32(reader); left > 0 && !reader->failed; left--) {
        const kv_slice body = {kv_le_read_bytes(reader, CLOSE_BYTES), CLOSE_BYTES};
        reader->failed = reader->failed || !close_batch(calls, body);
    }
    for (struct read *read = TAILQ_FIRST(&calls->reads); read != NULL;
         read = TAILQ_NEXT(read, link)) {
        read->behind = calls->closed;
    }
}

/* ---- Beginning and end ---- */

static void end_calls(struct api_calls *calls)
{
    if (is_running(calls)) {
        join_batch(calls);
    }
    turns_runner_close(&calls->runner);
    while (calls->all != NULL) {
        free_call(calls, calls->all);
    }
}

void api_calls_clear(struct api_calls *calls)
{
    end_calls(calls);
    calls->first_closed = calls->first_open = NULL;
    calls->finished = calls->closed;
    calls->left_waiting = false;
    turns_runner_open(&calls->runner, run_call, true);
}

struct api_calls *api_calls_new(kv_group_id group, const multicast_service *service,
                                multicast_run run, struct api_calls_owner owner)
{
    struct api_calls *calls = kv_alloc_zero(1, sizeof *calls);
    calls->group = group;
    calls->service = service;
    calls->run = run;
    calls->owner = owner;
    calls->cores = resources_cores();
    calls->steps = STEPS_FIRST;
    TAILQ_INIT(&calls->reads);
    sem_init(&calls->left, 0, 0);
    turns_runner_open(&calls->runner, run_call, true);
    return calls;
}

void api_calls_destroy(struct api_calls **calls)
{
    struct api_calls *ending = *calls;
    if (ending == NULL) {
        return;
    }
    end_calls(ending);
    while (!TAILQ_EMPTY(&ending->reads)) {
        free_read(ending, TAILQ_FIRST(&ending->reads));
    }
    sem_destroy(&ending->left);
    kv_free(ending);
    *calls = NULL;
}
