/* SPDX-License-Identifier: Apache-2.0 */
/* member: opening, turns, and the one place where effects of the core are carried out. */
#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/bft/counter/counter_socket.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/member/member_internal.h"

/* A replica and its counter start together, so the counter gets a minute to sync and listen. */
#define COUNTER_TRIES_MAX 6000
#define COUNTER_PAUSE_MS  10

/* How often the second thread and waiting requests are polled. */
#define LOOK_US 5000

static kv_instant now(void)
{
    return (kv_instant){kv_monotonic_us()};
}

void member_note(struct member *member, enum status status)
{
    if (member->failure == STATUS_OK) {
        member->failure = status;
    }
}

bool member_check(struct member *member, enum status status)
{
    member_note(member, status);
    return member->failure == STATUS_OK;
}

struct file_path member_path(const struct member *member, const char *name)
{
    struct file_path path = {""}; /* stays empty if it is too long, which log_open reports first */
    (void)file_path_join(&path, member->settings->directory, name, NULL);
    return path;
}

void member_accuse(struct member *member, uint32_t members, const char *what)
{
    for (uint32_t left = members & ~member->accused; left != 0; left &= left - 1) {
        member_journal_problem(member->application.journal, PROBLEM_REPLICAS_DIFFER,
                               "the replica at %s has signed %s",
                               member->list.members[__builtin_ctz(left)].place, what);
    }
    member->accused |= members;
}

bool member_sign(struct member *member, struct counter_request request, struct seal *ret)
{
    struct counter_view view;
    if (member->failure != STATUS_OK) {
        return false;
    }
    KV_ASSERT(seal_is_note(request.kind) || !log_has_unsynced(member->log)); /* B1 */
    if (!counter_socket_ask(member->counter, request, &view, ret) || ret->kind != request.kind) {
        member_note(member, file_fail(member->error, STATUS_NETWORK,
                                      "the trusted counter at %s refuses to sign; see its log",
                                      member->settings->counter));
        return false;
    }
    ret->member = sealed_status(member->core).self;
    return true;
}

static struct counter_request carry_out(struct member *member, struct sealed_event event)
{
    event.now = member->now;
    const struct sealed_effects *effects = sealed_step(member->core, &event);
    kv_slice sends = kv_buffer_slice(&effects->sends);
    struct sealed_item item;
    member_append(member, kv_buffer_slice(&effects->records));
    member_follow_era(member);
    while (sealed_next_item(&sends, &item)) {
        member_send_frame(member, item.tag, item.bytes);
    }
    return effects->request;
}

/* [rule 4] */
static bool sync_and_sign(struct member *member, struct counter_request request, struct seal *ret)
{
    const kv_instant began = now();
    if (!member_check(member, log_sync(member->log, member->error))) {
        return false;
    }
    const kv_instant synced = now();
    const bool good = member_sign(member, request, ret);
    const kv_instant ended = now();
    sealed_pace_note_sync(&member->pace, ended, ended.us - synced.us);
    member->rest_us += ended.us - began.us;
    member->figures.syncs_total++;
    member->figures.sync_microseconds_total += ended.us - began.us;
    return good;
}

bool member_step(struct member *member, struct sealed_event event)
{
    struct seal seal;
    if (member->failure != STATUS_OK) {
        return false;
    }
    const struct counter_request request = carry_out(member, event);
    if (request.kind == SEAL_NONE || !sync_and_sign(member, request, &seal)) {
        return false;
    }
    (void)carry_out(member, (struct sealed_event){.kind = SEALED_EVENT_SIGNED, .seal = &seal});
    return true;
}

static void check_invariants(const struct member *member)
{
    KV_ASSERT(member->retired <= member->saved.at.index);              /* B4 */
    KV_ASSERT(member->saved.at.index <= member->executed);             /* B4 */
    KV_ASSERT(member->executed <= sealed_status(member->core).commit); /* B4 */
    KV_ASSERT(member->frozen <= member->executed);
    KV_ASSERT(TAILQ_EMPTY(&member->requests) == (member->request_count == 0));
    KV_ASSERT(TAILQ_EMPTY(&member->parked) == (member->parked_bytes == 0));
}

/* Returns whether the core has had something attested. */
static bool flush(struct member *member)
{
    const kv_instant since = member_waiting_since(member);
    return member_step(member,
                       (struct sealed_event){.kind = SEALED_EVENT_FLUSH, .waiting_since = since});
}

/* Returns whether the next turn is due at once. */
static bool turn(struct member *member)
{
    member->now = now();
    bool more = member_receive(member);
    if (member->open.hold != SEALED_HOLD_RUNNING) {
        member_disk_turn(member);
    }
    /* Execution comes first, because answers cannot be attested after their epoch has ended. */
    do {
        if (member_deliver(member)) {
            more = true;
        }
    } while (flush(member));
    member_maybe_vote(member);
    member_maybe_propose(member);
    member_pass_requests(member);
    member_expire_answers(member, member->now);
    member_image_turn(member);
    member_watch_turn(member);
    if (member->failure == STATUS_OK) {
        check_invariants(member);
    }
    return more;
}

static uint64_t wait_us(const struct member *member, kv_instant at)
{
    kv_instant until = kv_instant_min(sealed_deadline(member->core), member->vote_at);
    if (member->job != MEMBER_JOB_NONE || member->request_count > 0 ||
        member->open.hold != SEALED_HOLD_NONE) {
        until = kv_instant_min(until, kv_instant_add(at, LOOK_US));
    }
    return until.us > at.us ? until.us - at.us : 0;
}

static void serve(struct member *member)
{
    link_set_watch(member->links, member->settings->stop_fd);
    member_follow_era(member);
    for (bool stop = false; !stop && member->failure == STATUS_OK;) {
        const bool more = turn(member);
        const kv_instant at = now();
        stop = link_set_wait(member->links, more ? 0 : wait_us(member, at));
        if (member->open.hold == SEALED_HOLD_NONE) {
            member->rest_us += now().us - at.us;
        }
    }
}

/* [rule 15] */
static enum status meet_counter(struct member *member, struct counter_view *ret)
{
    struct seal none;
    for (uint32_t tries = 0; tries < COUNTER_TRIES_MAX && member->counter < 0; tries++) {
        struct pollfd stop = {.fd = member->settings->stop_fd, .events = POLLIN};
        if (tries > 0 && poll(&stop, 1, COUNTER_PAUSE_MS) > 0) {
            break;
        }
        member->counter = counter_socket_open(member->settings->counter, /* listens */ false);
    }
    if (member->counter < 0 ||
        !counter_socket_ask(member->counter, (struct counter_request){0}, ret, &none)) {
        return file_fail(member->error, STATUS_NETWORK,
                         "cannot reach the trusted counter at %s: %s; start it with 'kvctl "
                         "service deploy'",
                         member->settings->counter, strerror(errno));
    }
    member->trust = (struct sealed_trust){seal_sodium(), ret->service};
    member->key = ret->key;
    return STATUS_OK;
}

static void destroy(struct member *member)
{
    node_workers_destroy(&member->writer);
    TAILQ_CONCAT(&member->requests, &member->parked, link);
    for (struct member_request *request = TAILQ_FIRST(&member->requests), *next; request != NULL;
         request = next) {
        next = TAILQ_NEXT(request, link);
        kv_free(request);
    }
    member_expire_answers(member, KV_INSTANT_NEVER);
    member_drop_open(member);
    link_set_destroy(&member->links);
    log_close(&member->log);
    sealed_destroy(&member->core);
    if (member->counter >= 0) {
        close(member->counter);
    }
    kv_buffer_close(&member->frame);
    kv_buffer_close(&member->segments);
    kv_free(member);
}

enum status member_run(const struct member_settings *settings,
                       struct member_application application, struct file_error *error)
{
    struct member *member = kv_alloc_zero(1, sizeof *member);
    struct counter_view counter = {0};
    member->settings = settings;
    member->application = application;
    member->error = error;
    member->counter = -1;
    member->now = now();
    member->writer = node_workers_new(1);
    TAILQ_INIT(&member->requests);
    TAILQ_INIT(&member->parked);
    member->vote_at = KV_INSTANT_NEVER;
    member->monitor = "";
    member_note(member, meet_counter(member, &counter));
    if (member->failure == STATUS_OK) {
        member_note(member, member_listen(member));
    }
    if (member->failure == STATUS_OK) {
        member_note(member, member_recover(member, &counter));
    }
    if (member->failure == STATUS_OK) {
        serve(member);
    }
    const enum status status = member->failure;
    destroy(member);
    return status;
}
