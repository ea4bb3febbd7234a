/* SPDX-License-Identifier: Apache-2.0 */
/* replica: opening, iterations, and the one place where effects of the core are carried out. */
#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/bft/counter/counter_socket.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/replica/replica_internal.h"

/* A replica and its counter start together, so the counter gets a minute to sync and listen. */
#define COUNTER_TRIES_MAX 6000
#define COUNTER_PAUSE_MS  10

/* The second thread and waiting requests are polled at this interval. */
#define LOOK_US 5000

static kv_instant now(void)
{
    return (kv_instant){kv_monotonic_us()};
}

void replica_note(struct replica *replica, enum status status)
{
    if (replica->failure == STATUS_OK) {
        replica->failure = status;
    }
}

bool replica_check(struct replica *replica, enum status status)
{
    replica_note(replica, status);
    return replica->failure == STATUS_OK;
}

struct file_path replica_path(const struct replica *replica, const char *name)
{
    struct file_path path = {""}; /* stays empty if it is too long, which log_open reports first */
    (void)file_path_join(&path, replica->settings->directory, name, NULL);
    return path;
}

void replica_accuse(struct replica *replica, uint32_t replicas, const char *what)
{
    for (uint32_t left = replicas & ~replica->accused; left != 0; left &= left - 1) {
        replica_journal_problem(replica->application.journal, PROBLEM_REPLICAS_DIFFER,
                                "the replica at %s has signed %s",
                                replica->list.replicas[__builtin_ctz(left)].place, what);
    }
    replica->accused |= replicas;
}

bool replica_sign(struct replica *replica, struct counter_request request, struct attestation *ret)
{
    struct counter_view view;
    if (replica->failure != STATUS_OK) {
        return false;
    }
    /* [BR1] The log is synced before the counter changes. */
    KV_ASSERT(attestation_is_note(request.kind) || !log_has_unsynced(replica->log));
    if (!counter_socket_ask(replica->counter, request, &view, ret) || ret->kind != request.kind) {
        replica_note(replica, file_fail(replica->error, STATUS_NETWORK,
                                        "the trusted counter at %s refuses to sign; see its log",
                                        replica->settings->counter));
        return false;
    }
    ret->replica = bft_status(replica->core).self;
    return true;
}

static struct counter_request carry_out(struct replica *replica, struct bft_event event)
{
    event.now = replica->now;
    const struct bft_effects *effects = bft_step(replica->core, &event);
    kv_slice sends = kv_buffer_slice(&effects->sends);
    struct bft_item item;
    replica_append(replica, kv_buffer_slice(&effects->records));
    replica_follow_epoch(replica);
    while (bft_next_item(&sends, &item)) {
        replica_send_frame(replica, item.tag, item.bytes);
    }
    return effects->request;
}

/* [bft.md, rule 4] The log is synced before the counter attests. */
static bool sync_and_sign(struct replica *replica, struct counter_request request,
                          struct attestation *ret)
{
    const kv_instant began = now();
    if (!replica_check(replica, log_sync(replica->log, replica->error))) {
        return false;
    }
    const kv_instant synced = now();
    const bool good = replica_sign(replica, request, ret);
    const kv_instant ended = now();
    bft_pace_note_sync(&replica->pace, ended, ended.us - synced.us);
    replica->rest_us += ended.us - began.us;
    replica->figures.syncs_total++;
    replica->figures.sync_microseconds_total += ended.us - began.us;
    return good;
}

bool replica_step(struct replica *replica, struct bft_event event)
{
    struct attestation attestation;
    if (replica->failure != STATUS_OK) {
        return false;
    }
    const struct counter_request request = carry_out(replica, event);
    if (request.kind == ATTESTATION_NONE || !sync_and_sign(replica, request, &attestation)) {
        return false;
    }
    (void)carry_out(replica,
                    (struct bft_event){.kind = BFT_EVENT_SIGNED, .attestation = &attestation});
    return true;
}

static void check_invariants(const struct replica *replica)
{
    /* [BR4] Only saved entries are compacted. */
    KV_ASSERT(replica->retired <= replica->saved.at.index);
    /* [BR4] Only executed entries are saved. */
    KV_ASSERT(replica->saved.at.index <= replica->executed);
    /* [BR4] Only committed entries execute. */
    KV_ASSERT(replica->executed <= bft_status(replica->core).commit);
    KV_ASSERT(replica->frozen <= replica->executed);
    KV_ASSERT(TAILQ_EMPTY(&replica->requests) == (replica->request_count == 0));
    KV_ASSERT(TAILQ_EMPTY(&replica->parked) == (replica->parked_bytes == 0));
}

/* Returns whether the core has had something attested. */
static bool flush(struct replica *replica)
{
    const kv_instant since = replica_waiting_since(replica);
    return replica_step(replica,
                        (struct bft_event){.kind = BFT_EVENT_FLUSH, .waiting_since = since});
}

/* Returns whether the next iteration is due at once. */
static bool iterate(struct replica *replica)
{
    replica->now = now();
    bool more = replica_receive(replica);
    if (replica->open.hold != BFT_HOLD_RUNNING) {
        replica_disk_iterate(replica);
    }
    /* Execution comes first, because answers cannot be attested after their epoch has ended. */
    do {
        if (replica_deliver(replica)) {
            more = true;
        }
    } while (flush(replica));
    replica_maybe_vote(replica);
    replica_maybe_propose(replica);
    replica_pass_requests(replica);
    replica_expire_answers(replica, replica->now);
    replica_image_iterate(replica);
    replica_watch_iterate(replica);
    if (replica->failure == STATUS_OK) {
        check_invariants(replica);
    }
    return more;
}

static uint64_t wait_us(const struct replica *replica, kv_instant at)
{
    kv_instant until = kv_instant_min(bft_deadline(replica->core), replica->vote_at);
    if (replica->job != REPLICA_JOB_NONE || replica->request_count > 0 ||
        replica->open.hold != BFT_HOLD_NONE) {
        until = kv_instant_min(until, kv_instant_add(at, LOOK_US));
    }
    return until.us > at.us ? until.us - at.us : 0;
}

static void serve(struct replica *replica)
{
    link_set_watch(replica->links, replica->settings->stop_fd);
    replica_follow_epoch(replica);
    for (bool stop = false; !stop && replica->failure == STATUS_OK;) {
        const bool more = iterate(replica);
        const kv_instant at = now();
        stop = link_set_wait(replica->links, more ? 0 : wait_us(replica, at));
        if (replica->open.hold == BFT_HOLD_NONE) {
            replica->rest_us += now().us - at.us;
        }
    }
    if (replica->failure == STATUS_OK) { /* [bft.md, rule 43] for the last commit certificate */
        replica_note(replica, log_sync(replica->log, replica->error));
    }
}

/* [bft.md, rule 15] After a restart, find out whether the counter has acted. */
static enum status meet_counter(struct replica *replica, struct counter_view *ret)
{
    struct attestation none;
    for (uint32_t tries = 0; tries < COUNTER_TRIES_MAX && replica->counter < 0; tries++) {
        struct pollfd stop = {.fd = replica->settings->stop_fd, .events = POLLIN};
        if (tries > 0 && poll(&stop, 1, COUNTER_PAUSE_MS) > 0) {
            break;
        }
        replica->counter = counter_socket_open(replica->settings->counter, /* listens */ false);
    }
    if (replica->counter < 0 ||
        !counter_socket_ask(replica->counter, (struct counter_request){0}, ret, &none)) {
        return file_fail(replica->error, STATUS_NETWORK,
                         "cannot reach the trusted counter at %s: %s; start it with 'kvctl "
                         "service deploy'",
                         replica->settings->counter, strerror(errno));
    }
    replica->trust = (struct bft_trust){bft_sodium(), ret->service};
    replica->key = ret->key;
    return STATUS_OK;
}

static void destroy(struct replica *replica)
{
    replica_join_writer(replica);
    TAILQ_CONCAT(&replica->requests, &replica->parked, link);
    for (struct replica_request *request = TAILQ_FIRST(&replica->requests), *next; request != NULL;
         request = next) {
        next = TAILQ_NEXT(request, link);
        kv_free(request);
    }
    replica_expire_answers(replica, KV_INSTANT_NEVER);
    replica_expire_leases(replica, KV_INSTANT_NEVER);
    replica_drop_open(replica);
    link_set_destroy(&replica->links);
    log_close(&replica->log);
    bft_destroy(&replica->core);
    if (replica->counter >= 0) {
        close(replica->counter);
    }
    kv_buffer_close(&replica->frame);
    kv_buffer_close(&replica->segments);
    kv_free(replica);
}

enum status replica_run(const struct replica_settings *settings,
                        struct replica_application application, struct file_error *error)
{
    struct replica *replica = kv_alloc_zero(1, sizeof *replica);
    struct counter_view counter = {0};
    replica->settings = settings;
    replica->application = application;
    replica->error = error;
    replica->counter = -1;
    replica->now = now();
    TAILQ_INIT(&replica->requests);
    TAILQ_INIT(&replica->parked);
    replica->vote_at = KV_INSTANT_NEVER;
    replica->monitor = "";
    replica_note(replica, meet_counter(replica, &counter));
    if (replica->failure == STATUS_OK) {
        replica_note(replica, replica_listen(replica));
    }
    if (replica->failure == STATUS_OK) {
        replica_note(replica, replica_recover(replica, &counter));
    }
    if (replica->failure == STATUS_OK) {
        serve(replica);
    }
    const enum status status = replica->failure;
    destroy(replica);
    return status;
}

enum status replica_replay(const char *directory, struct replica_application application,
                           struct bft *core, const struct bft_trust *trust,
                           const struct bft_certificate *from, uint64_t *ret_index,
                           struct file_error *error)
{
    const struct replica_settings settings = {.directory = directory};
    struct replica *replica = kv_alloc_zero(1, sizeof *replica);
    KV_ASSERT(!bft_status(core).serves);
    replica->settings = &settings;
    replica->application = application;
    replica->error = error;
    replica->core = core;
    replica->trust = *trust;
    replica->executed = from->at.index;
    replica->executed_list = from->list;
    while (replica->failure == STATUS_OK && replica->open.hold <= BFT_HOLD_RUNNING &&
           replica->executed < bft_status(core).commit) {
        if (replica->open.hold == BFT_HOLD_RUNNING) {
            (void)poll(NULL, 0, LOOK_US / 1000);
            replica_finish(replica);
        } else {
            replica_execute(replica, bft_entry_at(core, replica->executed + 1));
        }
    }
    const enum status status = replica->failure;
    *ret_index = replica->executed;
    replica_drop_open(replica);
    kv_free(replica);
    return status;
}
