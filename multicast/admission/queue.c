/* SPDX-License-Identifier: Apache-2.0 */
/* queue: see the header. */
#include "multicast/admission/queue.h"

#include <string.h>

/* Finding the heaviest connection takes a pass over all. So the result stands until that connection
 * has lost this part of its bytes. */
#define HEAVIEST_PART 16

/* At most this many requests are passed to find the place of a new one. */
#define PASSED_MAX KV_SESSION_OUTSTANDING_MAX

TAILQ_HEAD(share_list, admit_share);

enum share_place { SHARE_NEW, SHARE_OUT, SHARE_IN_ROUND, SHARE_PAUSED };

/* A class has users, a user has connections, and a connection has requests. Held requests
 * have a share for each wait, and those that were resumed one for each class. Only classes, and
 * what was resumed, exist without a backlog. */
struct admit_share {
    struct share_key {
        uint64_t wait_key;
        uint16_t class_id, user;
        uint8_t reason;                         /* NO_REASON unless the share has held requests */
        uint8_t route_size;                     /* 0 for a user's share */
        uint8_t route[NET_ROUTE_BYTES_MAX + 2]; /* sized so that the key has no padding */
    } key;
    UT_hash_handle hh;
    struct admit_share *parent; /* NULL unless the share is a user or a connection */
    enum share_place place;
    TAILQ_ENTRY(admit_share) in_list;
    int64_t credit;

    struct share_list round;
    uint32_t children; /* child shares that are in the round or paused */
    uint32_t jumped;   /* new shares that went to the round's head since one used up its credit */
    TAILQ_HEAD(queued_list, admit_request) requests;
    uint64_t bytes;
};

struct admit_queue {
    struct admit_counts counts;
    struct admit_share classes[ADMIT_CLASSES], resumed[ADMIT_CLASSES];
    struct admit_share *shares; /* all other shares, by key */
    struct admit_request *by_id;
    struct share_list paused;
    LIST_HEAD(tick_list, admit_request) ticks[ADMIT_QUEUE_TICKS], due;
    uint64_t arrivals;
    uint64_t tick;              /* all earlier ticks have been examined */
    struct admit_share *latest; /* the connection of the last arrival; arrivals come in runs */
    struct admit_share *heaviest;
    uint64_t heaviest_until; /* `heaviest` stands until it is down to this many bytes */
};

static void share_init(struct admit_share *share)
{
    TAILQ_INIT(&share->round);
    TAILQ_INIT(&share->requests);
}

struct admit_queue *admit_queue_new(void)
{
    struct admit_queue *queue = kv_alloc_zero(1, sizeof *queue);
    for (uint32_t class_id = 0; class_id < ADMIT_CLASSES; class_id++) {
        share_init(&queue->classes[class_id]);
        share_init(&queue->resumed[class_id]);
        queue->resumed[class_id].key.class_id = (uint16_t)class_id;
    }
    TAILQ_INIT(&queue->paused);
    return queue;
}

void admit_queue_destroy(struct admit_queue **queue)
{
    struct admit_queue *closed = *queue;
    *queue = NULL;
    if (closed == NULL) {
        return;
    }
    while (closed->by_id != NULL) {
        admit_queue_remove(closed, closed->by_id);
    }
    struct admit_share *share = closed->shares;
    HASH_CLEAR(hh, closed->shares);
    while (share != NULL) {
        struct admit_share *next = share->hh.next;
        kv_free(share);
        share = next;
    }
    kv_free(closed);
}

const struct admit_counts *admit_queue_counts(const struct admit_queue *queue)
{
    return &queue->counts;
}

/* ---- Shares ---- */

static void leave_list(struct admit_queue *queue, struct admit_share *share)
{
    if (share->place == SHARE_IN_ROUND || share->place == SHARE_PAUSED) {
        struct share_list *list =
            share->place == SHARE_PAUSED ? &queue->paused : &share->parent->round;
        TAILQ_REMOVE(list, share, in_list);
    }
    share->place = SHARE_OUT;
}

static void join_round(struct admit_share *share)
{
    for (; share->parent != NULL && share->place <= SHARE_OUT; share = share->parent) {
        if (share->place == SHARE_NEW && share->parent->jumped < ADMIT_QUEUE_JUMPS_MAX) {
            share->parent->jumped++;
            share->credit = ADMIT_FIRST_WORK;
            TAILQ_INSERT_HEAD(&share->parent->round, share, in_list);
        } else {
            TAILQ_INSERT_TAIL(&share->parent->round, share, in_list);
        }
        share->place = SHARE_IN_ROUND;
    }
}

static struct admit_share *share_of(struct admit_queue *queue, const struct share_key *key,
                                    struct admit_share *parent)
{
    struct admit_share *share = NULL;
    HASH_FIND(hh, queue->shares, key, sizeof *key, share);
    if (share == NULL) {
        share = kv_alloc_zero(1, sizeof *share);
        share_init(share);
        share->key = *key;
        share->parent = parent;
        share->credit = ADMIT_QUANTUM_WORK;
        if (parent != NULL) {
            parent->children++;
        }
        HASH_ADD(hh, queue->shares, key, sizeof *key, share);
    }
    return share;
}

static struct admit_share *connection_of(struct admit_queue *queue,
                                         const struct admit_arrival *arrival)
{
    struct share_key key = {.class_id = (uint16_t)admit_class_of(arrival),
                            .user = arrival->route.user,
                            .route_size = (uint8_t)(arrival->route.size + 1)};
    KV_ASSERT(arrival->route.size <= NET_ROUTE_BYTES_MAX);
    memcpy(key.route, arrival->route.bytes, arrival->route.size);
    if (queue->latest == NULL || memcmp(&queue->latest->key, &key, sizeof key) != 0) {
        const struct share_key user = {.class_id = key.class_id, .user = key.user};
        queue->latest =
            share_of(queue, &key, share_of(queue, &user, &queue->classes[key.class_id]));
    }
    return queue->latest;
}

/* A share with a debt stays until the rounds have paid it, or one large request at a time would be
 * free. */
static void maybe_end_share(struct admit_queue *queue, struct admit_share *share)
{
    while ((share->parent != NULL || share->key.reason != ADMIT_NO_REASON) &&
           share->children == 0 && TAILQ_EMPTY(&share->requests) && share->credit > 0) {
        struct admit_share *parent = share->parent;
        leave_list(queue, share);
        HASH_DELETE(hh, queue->shares, share);
        queue->latest = queue->latest == share ? NULL : queue->latest;
        queue->heaviest = queue->heaviest == share ? NULL : queue->heaviest;
        kv_free(share);
        if (parent == NULL) {
            return;
        }
        KV_ASSERT(parent->children > 0);
        parent->children--;
        share = parent;
    }
}

/* ---- Requests ---- */

static uint64_t bytes_of(const struct admit_request *queued)
{
    return sizeof *queued + queued->arrival.request.body.size;
}

static uint32_t *count_of(struct admit_queue *queue, const struct admit_share *share)
{
    return share->key.reason != ADMIT_NO_REASON ? &queue->counts.held[share->key.class_id]
                                                : &queue->counts.waiting[share->key.class_id];
}

static bool is_same_route(const struct net_route *a, const struct net_route *b)
{
    return a->size == b->size && a->user == b->user && memcmp(a->bytes, b->bytes, a->size) == 0;
}

/* Return by how much `a` is older than `b`, or 0 if it is not, or is of another client. */
static uint64_t lead_of(const struct admit_request *a, const struct admit_request *b)
{
    const kv_message_id first = a->arrival.request.id;
    const kv_message_id second = b->arrival.request.id;
    if (kv_session_compare(first.session, second.session) == 0) {
        return first.sequence < second.sequence ? second.sequence - first.sequence : 0;
    }
    const bool is_older =
        a->serial < b->serial && is_same_route(&a->arrival.route, &b->arrival.route);
    return is_older ? b->serial - a->serial : 0;
}

bool admit_queue_is_older(const struct admit_request *a, const struct admit_request *b)
{
    return lead_of(a, b) > 0;
}

/* A request that comes again after a refusal gets its old place. Otherwise the later ones of a deep
 * pipeline could overtake it until its deadline. The search begins at the nearer end. */
static void insert_in_order(struct queued_list *requests, struct admit_request *queued)
{
    struct admit_request *next = TAILQ_LAST(requests, queued_list);
    if (next == NULL || lead_of(queued, next) == 0) {
        TAILQ_INSERT_TAIL(requests, queued, in_share);
        return;
    }
    const bool forward = lead_of(TAILQ_FIRST(requests), queued) < lead_of(queued, next);
    next = forward ? TAILQ_FIRST(requests) : next;
    for (uint32_t i = 0; i < PASSED_MAX; i++) {
        struct admit_request *other =
            forward ? TAILQ_NEXT(next, in_share) : TAILQ_PREV(next, queued_list, in_share);
        if (other == NULL || (forward ? lead_of(queued, next) > 0 : lead_of(queued, other) == 0)) {
            break;
        }
        next = other;
    }
    TAILQ_INSERT_BEFORE(next, queued, in_share);
}

static void attach(struct admit_queue *queue, struct admit_request *queued,
                   struct admit_share *share)
{
    queued->share = share;
    insert_in_order(&share->requests, queued);
    share->bytes += bytes_of(queued);
    ++*count_of(queue, share);
    queue->counts.by_reason[share->key.reason]++;
    join_round(share);
}

static void detach(struct admit_queue *queue, struct admit_request *queued)
{
    struct admit_share *share = queued->share;
    KV_ASSERT(share->bytes >= bytes_of(queued)); /* [AQ2] the bytes are the sum over the requests */
    TAILQ_REMOVE(&share->requests, queued, in_share);
    share->bytes -= bytes_of(queued);
    --*count_of(queue, share);
    queue->counts.by_reason[share->key.reason]--;
    maybe_end_share(queue, share);
}

static void schedule(struct admit_queue *queue, struct admit_request *queued)
{
    const uint64_t tick = queued->arrival.expires.us / ADMIT_QUEUE_TICK_US;
    struct tick_list *list =
        tick < queue->tick ? &queue->due : &queue->ticks[tick % ADMIT_QUEUE_TICKS];
    LIST_INSERT_HEAD(list, queued, in_tick);
}

struct admit_request *admit_queue_add(struct admit_queue *queue,
                                      const struct admit_arrival *arrival)
{
    const struct wire_request *request = &arrival->request;
    struct admit_request_key key = {kv_message_key_of(request->id), arrival->group.value, 0};
    if (request->mode != WIRE_REQUEST_ORDERED || kv_session_is_none(request->id.session)) {
        key.connection =
            XXH3_64bits_withSeed(arrival->route.bytes, arrival->route.size, request->mode) | 1;
    }
    struct admit_request *queued = NULL;
    unsigned hash = 0;
    HASH_VALUE(&key, sizeof key, hash);
    HASH_FIND_BYHASHVALUE(hh, queue->by_id, &key, sizeof key, hash, queued);
    if (queued != NULL && queued->copies == 0) {
        admit_queue_remove(queue, queued);
    } else if (queued != NULL && is_same_route(&queued->arrival.route, &arrival->route) &&
               queued->copies < ADMIT_QUEUE_COPIES_MAX) {
        queued->copies++;
        return queued;
    }
    queued = kv_alloc(sizeof *queued + request->body.size);
    *queued = (struct admit_request){.arrival = *arrival, .copies = 1, .key = key};
    queued->serial = queue->arrivals++;
    if (request->body.size > 0) {
        memcpy(queued->body, request->body.data, request->body.size);
    }
    queued->arrival.request.body.data = queued->body;
    HASH_ADD_BYHASHVALUE(hh, queue->by_id, key, sizeof key, hash, queued);
    queue->counts.bytes += bytes_of(queued);
    attach(queue, queued, connection_of(queue, arrival));
    schedule(queue, queued);
    return queued;
}

struct admit_request *admit_queue_find_write(const struct admit_queue *queue, kv_group_id group,
                                             kv_message_id id)
{
    const struct admit_request_key key = {kv_message_key_of(id), group.value, 0};
    struct admit_request *queued = NULL;
    HASH_FIND(hh, queue->by_id, &key, sizeof key, queued);
    return queued;
}

void admit_queue_remove(struct admit_queue *queue, struct admit_request *queued)
{
    detach(queue, queued);
    LIST_REMOVE(queued, in_tick);
    HASH_DELETE(hh, queue->by_id, queued);
    queue->counts.bytes -= bytes_of(queued);
    kv_free(queued);
}

/* ---- Turns ---- */

/* Return the first share of a round if it has credit. Otherwise give it some, move it to the end,
 * and return NULL. */
static struct admit_share *first_with_credit(struct admit_queue *queue, struct admit_share *parent)
{
    struct admit_share *first = TAILQ_FIRST(&parent->round);
    if (first->credit > 0) {
        return first;
    }
    first->credit += ADMIT_QUANTUM_WORK;
    parent->jumped = 0;
    TAILQ_REMOVE(&parent->round, first, in_list);
    TAILQ_INSERT_TAIL(&parent->round, first, in_list);
    maybe_end_share(queue, first);
    return NULL;
}

/* Each pass pays a quantum of a debt, so the passes cost little beside the work that was
 * charged. */
/* These waits collect whole backlogs, and promise no order among clients, as a lock's wait does. */
static bool is_of_backlog(const struct admit_request *queued)
{
    const uint32_t pauses =
        UINT32_C(1) << ADMIT_SNAPSHOT | UINT32_C(1) << ADMIT_TRANSACTION | UINT32_C(1) << ADMIT_RUN;
    return (queued->reasons & ~pauses) == UINT32_C(1) << ADMIT_PAGES ||
           (pauses & UINT32_C(1) << queued->last_reason) != 0;
}

/* [A6] An earlier write of the same client, perhaps of the same key, may have rejoined. */
static bool follows_backlog(struct admit_queue *queue, const struct admit_request *queued)
{
    if (queued->last_reason != ADMIT_LOCK) {
        return false;
    }
    struct admit_share *connection = connection_of(queue, &queued->arrival);
    const struct admit_request *first = TAILQ_FIRST(&connection->requests);
    maybe_end_share(queue, connection);
    return first != NULL && is_of_backlog(first) && admit_queue_is_older(first, queued);
}

struct admit_request *admit_queue_next(struct admit_queue *queue, uint32_t class_id)
{
    while (admit_queue_has_resumed(queue, class_id)) {
        struct admit_request *queued = TAILQ_FIRST(&queue->resumed[class_id].requests);
        if (!follows_backlog(queue, queued)) {
            return queued;
        }
        (void)admit_queue_rejoin(queue, queued);
    }
    while (!TAILQ_EMPTY(&queue->classes[class_id].round)) {
        struct admit_share *user = first_with_credit(queue, &queue->classes[class_id]);
        if (user != NULL && TAILQ_EMPTY(&user->round)) {
            KV_ASSERT(user->children > 0); /* all the user's connections are paused */
            leave_list(queue, user);
        } else if (user != NULL) {
            const struct admit_share *connection = first_with_credit(queue, user);
            if (connection != NULL) {
                KV_ASSERT(!TAILQ_EMPTY(&connection->requests));
                return TAILQ_FIRST(&connection->requests);
            }
        }
    }
    return NULL;
}

uint64_t admit_queue_backlog_bytes(const struct admit_request *queued)
{
    return queued->share->bytes;
}

void admit_queue_charge(struct admit_request *queued, uint64_t work)
{
    if (queued->share->parent != NULL) {
        KV_ASSERT(queued->share->place == SHARE_IN_ROUND);
        queued->share->credit -= (int64_t)work;
        queued->share->parent->credit -= (int64_t)work;
    }
}

void admit_queue_finish(struct admit_queue *queue, struct admit_request *queued, uint64_t work)
{
    admit_queue_charge(queued, work);
    admit_queue_remove(queue, queued);
}

static void hold_in(struct admit_queue *queue, struct admit_request *queued, uint32_t class_id,
                    struct admit_wait wait)
{
    const struct share_key key = {
        .wait_key = wait.key, .reason = (uint8_t)wait.reason, .class_id = (uint16_t)class_id};
    KV_ASSERT(admit_reasons[wait.reason].scope == ADMIT_SCOPE_REQUEST);
    if (memcmp(&queued->share->key, &key, sizeof key) != 0) {
        detach(queue, queued);
        attach(queue, queued, share_of(queue, &key, NULL));
    }
}

void admit_queue_hold(struct admit_queue *queue, struct admit_request *queued,
                      struct admit_wait wait)
{
    hold_in(queue, queued, admit_class_of(&queued->arrival), wait);
    queued->reasons |= UINT32_C(1) << wait.reason;
    queued->last_reason = wait.reason;
}

static struct admit_share *share_for(const struct admit_queue *queue, uint32_t class_id,
                                     struct admit_wait wait)
{
    const struct share_key key = {
        .wait_key = wait.key, .reason = (uint8_t)wait.reason, .class_id = (uint16_t)class_id};
    struct admit_share *share = NULL;
    HASH_FIND(hh, queue->shares, &key, sizeof key, share);
    return share;
}

enum admit_reason admit_held_for(const struct admit_request *queued)
{
    return queued->share->key.reason;
}

struct admit_request *admit_queue_first_held(const struct admit_queue *queue, uint32_t class_id,
                                             struct admit_wait wait)
{
    const struct admit_share *share =
        queue->counts.held[class_id] > 0 ? share_for(queue, class_id, wait) : NULL;
    return share == NULL ? NULL : TAILQ_FIRST(&share->requests);
}

struct admit_request *admit_queue_previous(const struct admit_request *queued)
{
    struct admit_request *previous = TAILQ_PREV(queued, queued_list, in_share);
    return previous != NULL ? previous : TAILQ_LAST(&queued->share->requests, queued_list);
}

void admit_queue_put_first(struct admit_request *queued)
{
    KV_ASSERT(admit_held_for(queued) != ADMIT_NO_REASON); /* A connection keeps its order. */
    TAILQ_REMOVE(&queued->share->requests, queued, in_share);
    TAILQ_INSERT_HEAD(&queued->share->requests, queued, in_share);
}

static void resume(struct admit_queue *queue, const struct admit_share *share)
{
    KV_ASSERT(share->key.class_id != ADMIT_CLASS_KEPT); /* [AD1] refused requests are only kept */
    struct admit_share *resumed = &queue->resumed[share->key.class_id];
    for (struct admit_request *next = TAILQ_FIRST(&share->requests); next != NULL;) {
        struct admit_request *queued = next;
        next = TAILQ_NEXT(queued, in_share);
        detach(queue, queued); /* the last request ends the share */
        attach(queue, queued, resumed);
    }
}

void admit_queue_resume(struct admit_queue *queue, uint32_t class_id, struct admit_wait wait)
{
    const struct admit_share *share = share_for(queue, class_id, wait);
    if (share != NULL) {
        resume(queue, share);
    }
}

void admit_queue_resume_all(struct admit_queue *queue, uint32_t class_id)
{
    for (struct admit_share *next = queue->shares; next != NULL;) {
        const struct admit_share *share = next;
        next = share->hh.next;
        if (share->key.reason != ADMIT_NO_REASON && share->key.class_id == class_id) {
            resume(queue, share);
        }
    }
}

bool admit_queue_has_resumed(const struct admit_queue *queue, uint32_t class_id)
{
    return !TAILQ_EMPTY(&queue->resumed[class_id].requests);
}

void admit_queue_keep(struct admit_queue *queue, struct admit_request *queued, kv_instant expires)
{
    KV_ASSERT(queued->copies > 0);
    queued->copies = 0;
    hold_in(queue, queued, ADMIT_CLASS_KEPT, (struct admit_wait){.reason = ADMIT_PROPOSAL});
    admit_queue_postpone(queue, queued, expires);
}

void admit_queue_postpone(struct admit_queue *queue, struct admit_request *queued,
                          kv_instant expires)
{
    LIST_REMOVE(queued, in_tick);
    queued->arrival.expires = expires;
    schedule(queue, queued);
}

bool admit_queue_rejoin(struct admit_queue *queue, struct admit_request *queued)
{
    KV_ASSERT(admit_held_for(queued) == ADMIT_NO_REASON);
    const bool was_resumed = queued->share->parent == NULL;
    if (was_resumed) {
        detach(queue, queued);
        attach(queue, queued, connection_of(queue, &queued->arrival));
    }
    return was_resumed;
}

void admit_queue_rejoin_backlogs(struct admit_queue *queue, uint32_t class_id)
{
    struct queued_list *resumed = &queue->resumed[class_id].requests;
    if (TAILQ_EMPTY(resumed) || !is_of_backlog(TAILQ_FIRST(resumed))) {
        return;
    }
    /* In this direction, each request finds its place at the head of its connection. */
    for (struct admit_request *next = TAILQ_LAST(resumed, queued_list); next != NULL;) {
        struct admit_request *queued = next;
        next = TAILQ_PREV(queued, queued_list, in_share);
        if (is_of_backlog(queued)) {
            (void)admit_queue_rejoin(queue, queued);
        }
    }
}

void admit_queue_pause(struct admit_queue *queue, struct admit_request *queued)
{
    (void)admit_queue_rejoin(queue, queued);
    struct admit_share *connection = queued->share;
    leave_list(queue, connection);
    TAILQ_INSERT_TAIL(&queue->paused, connection, in_list);
    connection->place = SHARE_PAUSED;
}

void admit_queue_wake(struct admit_queue *queue)
{
    while (!TAILQ_EMPTY(&queue->paused)) {
        struct admit_share *connection = TAILQ_FIRST(&queue->paused);
        KV_ASSERT(connection->place == SHARE_PAUSED);
        leave_list(queue, connection);
        join_round(connection);
    }
}

/* ---- Refusals ---- */

struct admit_request *admit_queue_expired(struct admit_queue *queue, kv_instant now)
{
    const uint64_t tick = now.us / ADMIT_QUEUE_TICK_US;
    if (queue->tick + ADMIT_QUEUE_TICKS < tick) {
        queue->tick = tick - ADMIT_QUEUE_TICKS;
    }
    while (LIST_EMPTY(&queue->due) && queue->tick < tick) {
        struct admit_request *next = LIST_FIRST(&queue->ticks[queue->tick++ % ADMIT_QUEUE_TICKS]);
        while (next != NULL) {
            struct admit_request *queued = next;
            next = LIST_NEXT(queued, in_tick);
            if (queued->arrival.expires.us / ADMIT_QUEUE_TICK_US < queue->tick) {
                LIST_REMOVE(queued, in_tick);
                schedule(queue, queued);
            }
        }
    }
    return LIST_FIRST(&queue->due);
}

void admit_queue_recall(struct admit_queue *queue, const bool *users, uint32_t user_count)
{
    for (struct admit_request *queued = queue->by_id; queued != NULL; queued = queued->hh.next) {
        if (queued->arrival.route.user < user_count && users[queued->arrival.route.user]) {
            queued->arrival.expires = (kv_instant){0};
            LIST_REMOVE(queued, in_tick);
            LIST_INSERT_HEAD(&queue->due, queued, in_tick);
        }
    }
}

static struct admit_share *find_heaviest(struct admit_queue *queue)
{
    struct admit_share *heaviest = &queue->resumed[0];
    for (uint32_t class_id = 1; class_id < ADMIT_CLASSES; class_id++) {
        heaviest =
            queue->resumed[class_id].bytes > heaviest->bytes ? &queue->resumed[class_id] : heaviest;
    }
    for (struct admit_share *share = queue->shares; share != NULL; share = share->hh.next) {
        heaviest = share->bytes > heaviest->bytes ? share : heaviest;
    }
    return heaviest;
}

struct admit_request *admit_queue_heaviest(struct admit_queue *queue)
{
    if (queue->heaviest == NULL || queue->heaviest->bytes <= queue->heaviest_until) {
        queue->heaviest = find_heaviest(queue);
        queue->heaviest_until = queue->heaviest->bytes - queue->heaviest->bytes / HEAVIEST_PART - 1;
    }
    KV_ASSERT(queue->heaviest->bytes > 0);
    return TAILQ_LAST(&queue->heaviest->requests, queued_list);
}

void admit_queue_check(const struct admit_queue *queue)
{
    struct admit_counts found = {0};
    for (const struct admit_request *queued = queue->by_id; queued != NULL;
         queued = queued->hh.next) {
        const struct admit_share *share = queued->share;
        const uint32_t class_id =
            queued->copies == 0 ? ADMIT_CLASS_KEPT : admit_class_of(&queued->arrival);
        /* [AQ1] Copies are counted, not stored. */
        KV_ASSERT(queued->copies <= ADMIT_QUEUE_COPIES_MAX);
        KV_ASSERT(share->key.class_id == class_id && share->bytes >= bytes_of(queued));
        KV_ASSERT(share->parent == NULL || share->place > SHARE_OUT);
        found.bytes += bytes_of(queued);
        found.by_reason[share->key.reason]++;
        ++*(share->key.reason != ADMIT_NO_REASON ? &found.held[class_id]
                                                 : &found.waiting[class_id]);
    }
    const struct admit_counts *counts = &queue->counts;
    KV_ASSERT(found.bytes == counts->bytes); /* [AQ2] the bytes are the sum over the requests */
    KV_ASSERT(memcmp(found.waiting, counts->waiting, sizeof found.waiting) == 0);
    KV_ASSERT(memcmp(found.held, counts->held, sizeof found.held) == 0);
    KV_ASSERT(memcmp(found.by_reason, counts->by_reason, sizeof found.by_reason) == 0);
}
