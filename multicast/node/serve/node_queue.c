/* SPDX-License-Identifier: Apache-2.0 */
/* node_queue: see the header. */
#include "multicast/node/serve/node_queue.h"

#include <string.h>

/* Finding the heaviest connection takes a pass over all. So the result stands until that connection
 * has lost this part of its bytes. */
#define HEAVIEST_PART 16

/* At most this many requests are passed to find the place of a new one. */
#define PASSED_MAX KV_SESSION_OUTSTANDING_MAX

TAILQ_HEAD(share_list, node_share);

enum share_place { SHARE_NEW, SHARE_OUT, SHARE_IN_ROUND, SHARE_RESTING };

/* A lane has users, a user has connections, and a connection has requests. Requests that are aside
 * have a share for each cause, and those that were resumed one for each lane. Only lanes, and what
 * was resumed, exist without a backlog. */
struct node_share {
    struct share_key {
        uint64_t cause; /* 0 unless the share holds requests that are aside */
        uint16_t lane, user;
        uint8_t route_size;                     /* 0 for a user's share */
        uint8_t route[NET_ROUTE_BYTES_MAX + 3]; /* sized so that the key has no padding */
    } key;
    UT_hash_handle hh;
    struct node_share *parent; /* NULL unless the share is a user or a connection */
    enum share_place place;
    TAILQ_ENTRY(node_share) in_list;
    int64_t credit;

    struct share_list round;
    uint32_t children; /* child shares that are in the round or resting */
    uint32_t jumped;   /* new shares that went to the round's head since one used up its credit */
    TAILQ_HEAD(queued_list, node_queued) requests;
    uint64_t bytes;
};

struct node_queue {
    struct node_queue_counts counts;
    struct node_share lanes[NODE_LANES], resumed[NODE_LANES];
    struct node_share *shares; /* all other shares, by key */
    struct node_queued *by_id;
    struct share_list resting;
    LIST_HEAD(tick_list, node_queued) ticks[NODE_QUEUE_TICKS], due;
    uint64_t tick;             /* all earlier ticks have been examined */
    struct node_share *latest; /* the connection of the last arrival; arrivals come in runs */
    struct node_share *heaviest;
    uint64_t heaviest_until; /* `heaviest` stands until it is down to this many bytes */
};

static void share_init(struct node_share *share)
{
    TAILQ_INIT(&share->round);
    TAILQ_INIT(&share->requests);
}

struct node_queue *node_queue_new(void)
{
    struct node_queue *queue = kv_alloc_zero(1, sizeof *queue);
    for (uint32_t lane = 0; lane < NODE_LANES; lane++) {
        share_init(&queue->lanes[lane]);
        share_init(&queue->resumed[lane]);
        queue->resumed[lane].key.lane = (uint16_t)lane;
    }
    TAILQ_INIT(&queue->resting);
    return queue;
}

void node_queue_destroy(struct node_queue **queue)
{
    struct node_queue *closed = *queue;
    *queue = NULL;
    if (closed == NULL) {
        return;
    }
    while (closed->by_id != NULL) {
        node_queue_remove(closed, closed->by_id);
    }
    struct node_share *share = closed->shares;
    HASH_CLEAR(hh, closed->shares);
    while (share != NULL) {
        struct node_share *next = share->hh.next;
        kv_free(share);
        share = next;
    }
    kv_free(closed);
}

const struct node_queue_counts *node_queue_counts(const struct node_queue *queue)
{
    return &queue->counts;
}

/* ---- Shares ---- */

static void leave_list(struct node_queue *queue, struct node_share *share)
{
    if (share->place == SHARE_IN_ROUND || share->place == SHARE_RESTING) {
        struct share_list *list =
            share->place == SHARE_RESTING ? &queue->resting : &share->parent->round;
        TAILQ_REMOVE(list, share, in_list);
    }
    share->place = SHARE_OUT;
}

static void join_round(struct node_share *share)
{
    for (; share->parent != NULL && share->place <= SHARE_OUT; share = share->parent) {
        if (share->place == SHARE_NEW && share->parent->jumped < NODE_QUEUE_JUMPS_MAX) {
            share->parent->jumped++;
            share->credit = NODE_FIRST_WORK;
            TAILQ_INSERT_HEAD(&share->parent->round, share, in_list);
        } else {
            TAILQ_INSERT_TAIL(&share->parent->round, share, in_list);
        }
        share->place = SHARE_IN_ROUND;
    }
}

static struct node_share *share_of(struct node_queue *queue, const struct share_key *key,
                                   struct node_share *parent)
{
    struct node_share *share = NULL;
    HASH_FIND(hh, queue->shares, key, sizeof *key, share);
    if (share == NULL) {
        share = kv_alloc_zero(1, sizeof *share);
        share_init(share);
        share->key = *key;
        share->parent = parent;
        share->credit = NODE_QUANTUM_WORK;
        if (parent != NULL) {
            parent->children++;
        }
        HASH_ADD(hh, queue->shares, key, sizeof *key, share);
    }
    return share;
}

static uint32_t lane_of(const struct node_arrival *arrival)
{
    return arrival->request.mode == WIRE_REQUEST_ORDERED ? arrival->group.value : NODE_LANE_READS;
}

static struct node_share *connection_of(struct node_queue *queue,
                                        const struct node_arrival *arrival)
{
    struct share_key key = {.lane = (uint16_t)lane_of(arrival),
                            .user = arrival->route.user,
                            .route_size = (uint8_t)(arrival->route.size + 1)};
    memcpy(key.route, arrival->route.bytes, arrival->route.size);
    if (queue->latest == NULL || memcmp(&queue->latest->key, &key, sizeof key) != 0) {
        const struct share_key user = {.lane = key.lane, .user = key.user};
        queue->latest = share_of(queue, &key, share_of(queue, &user, &queue->lanes[key.lane]));
    }
    return queue->latest;
}

/* A share with a debt stays until the rounds have paid it, or one large request at a time would be
 * free. */
static void maybe_end_share(struct node_queue *queue, struct node_share *share)
{
    while ((share->parent != NULL || share->key.cause != 0) && share->children == 0 &&
           TAILQ_EMPTY(&share->requests) && share->credit > 0) {
        struct node_share *parent = share->parent;
        leave_list(queue, share);
        HASH_DELETE(hh, queue->shares, share);
        queue->latest = queue->latest == share ? NULL : queue->latest;
        queue->heaviest = queue->heaviest == share ? NULL : queue->heaviest;
        kv_free(share);
        if (parent == NULL) {
            return;
        }
        parent->children--;
        share = parent;
    }
}

/* ---- Requests ---- */

static uint64_t bytes_of(const struct node_queued *queued)
{
    return sizeof *queued + queued->arrival.request.body.size;
}

static uint32_t *count_of(struct node_queue *queue, const struct node_share *share)
{
    return share->key.cause != 0 ? &queue->counts.aside[share->key.lane]
                                 : &queue->counts.waiting[share->key.lane];
}

/* Return by how many ids `a` is older than `b`, or 0 if it is not, or is of another session. */
static uint64_t lead_of(const struct node_queued *a, const struct node_queued *b)
{
    const kv_message_id first = a->arrival.request.id;
    const kv_message_id second = b->arrival.request.id;
    return kv_timestamp_compare(first.session.registered, second.session.registered) == 0 &&
                   first.sequence < second.sequence
               ? second.sequence - first.sequence
               : 0;
}

/* A request that comes again after a refusal gets its old place. Otherwise the later ones of a deep
 * pipeline could overtake it until its deadline. The search begins at the nearer end. */
static void insert_in_order(struct queued_list *requests, struct node_queued *queued)
{
    struct node_queued *next = TAILQ_LAST(requests, queued_list);
    if (next == NULL || lead_of(queued, next) == 0) {
        TAILQ_INSERT_TAIL(requests, queued, in_share);
        return;
    }
    const bool forward = lead_of(TAILQ_FIRST(requests), queued) < lead_of(queued, next);
    next = forward ? TAILQ_FIRST(requests) : next;
    for (uint32_t i = 0; i < PASSED_MAX; i++) {
        struct node_queued *other =
            forward ? TAILQ_NEXT(next, in_share) : TAILQ_PREV(next, queued_list, in_share);
        if (other == NULL || (forward ? lead_of(queued, next) > 0 : lead_of(queued, other) == 0)) {
            break;
        }
        next = other;
    }
    TAILQ_INSERT_BEFORE(next, queued, in_share);
}

static void attach(struct node_queue *queue, struct node_queued *queued, struct node_share *share)
{
    queued->share = share;
    insert_in_order(&share->requests, queued);
    share->bytes += bytes_of(queued);
    ++*count_of(queue, share);
    join_round(share);
}

static void detach(struct node_queue *queue, struct node_queued *queued)
{
    struct node_share *share = queued->share;
    TAILQ_REMOVE(&share->requests, queued, in_share);
    share->bytes -= bytes_of(queued);
    --*count_of(queue, share);
    maybe_end_share(queue, share);
}

static void schedule(struct node_queue *queue, struct node_queued *queued)
{
    const uint64_t tick = queued->arrival.expires.us / NODE_QUEUE_TICK_US;
    struct tick_list *list =
        tick < queue->tick ? &queue->due : &queue->ticks[tick % NODE_QUEUE_TICKS];
    LIST_INSERT_HEAD(list, queued, in_tick);
}

static bool is_same_route(const struct net_route *a, const struct net_route *b)
{
    return a->size == b->size && a->user == b->user && memcmp(a->bytes, b->bytes, a->size) == 0;
}

struct node_queued *node_queue_add(struct node_queue *queue, const struct node_arrival *arrival)
{
    const struct wire_request *request = &arrival->request;
    struct node_queued_key key = {kv_message_key_of(request->id), arrival->group.value, 0};
    if (request->mode != WIRE_REQUEST_ORDERED || kv_session_is_none(request->id.session)) {
        key.connection =
            XXH3_64bits_withSeed(arrival->route.bytes, arrival->route.size, request->mode) | 1;
    }
    struct node_queued *queued = NULL;
    unsigned hash = 0;
    HASH_VALUE(&key, sizeof key, hash);
    HASH_FIND_BYHASHVALUE(hh, queue->by_id, &key, sizeof key, hash, queued);
    if (queued != NULL && queued->copies == 0) {
        node_queue_remove(queue, queued);
    } else if (queued != NULL && is_same_route(&queued->arrival.route, &arrival->route) &&
               queued->copies < NODE_QUEUE_COPIES_MAX) {
        queued->copies++;
        return queued;
    }
    queued = kv_alloc(sizeof *queued + request->body.size);
    *queued = (struct node_queued){.arrival = *arrival, .copies = 1, .key = key};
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

struct node_queued *node_queue_find_write(const struct node_queue *queue, kv_group_id group,
                                          kv_message_id id)
{
    const struct node_queued_key key = {kv_message_key_of(id), group.value, 0};
    struct node_queued *queued = NULL;
    HASH_FIND(hh, queue->by_id, &key, sizeof key, queued);
    return queued;
}

void node_queue_remove(struct node_queue *queue, struct node_queued *queued)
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
static struct node_share *first_with_credit(struct node_queue *queue, struct node_share *parent)
{
    struct node_share *first = TAILQ_FIRST(&parent->round);
    if (first->credit > 0) {
        return first;
    }
    first->credit += NODE_QUANTUM_WORK;
    parent->jumped = 0;
    TAILQ_REMOVE(&parent->round, first, in_list);
    TAILQ_INSERT_TAIL(&parent->round, first, in_list);
    maybe_end_share(queue, first);
    return NULL;
}

/* Each pass pays a quantum of a debt, so the passes cost little beside the work that was
 * charged. */
struct node_queued *node_queue_next(struct node_queue *queue, uint32_t lane)
{
    if (!TAILQ_EMPTY(&queue->resumed[lane].requests)) {
        return TAILQ_FIRST(&queue->resumed[lane].requests);
    }
    while (!TAILQ_EMPTY(&queue->lanes[lane].round)) {
        struct node_share *user = first_with_credit(queue, &queue->lanes[lane]);
        if (user != NULL && TAILQ_EMPTY(&user->round)) {
            KV_ASSERT(user->children > 0); /* all the user's connections rest */
            leave_list(queue, user);
        } else if (user != NULL) {
            const struct node_share *connection = first_with_credit(queue, user);
            if (connection != NULL) {
                KV_ASSERT(!TAILQ_EMPTY(&connection->requests));
                return TAILQ_FIRST(&connection->requests);
            }
        }
    }
    return NULL;
}

uint64_t node_queue_backlog_bytes(const struct node_queued *queued)
{
    return queued->share->bytes;
}

void node_queue_charge(struct node_queued *queued, uint64_t work)
{
    if (queued->share->parent != NULL) {
        KV_ASSERT(queued->share->place == SHARE_IN_ROUND);
        queued->share->credit -= (int64_t)work;
        queued->share->parent->credit -= (int64_t)work;
    }
}

void node_queue_finish(struct node_queue *queue, struct node_queued *queued, uint64_t work)
{
    node_queue_charge(queued, work);
    node_queue_remove(queue, queued);
}

static void put_aside(struct node_queue *queue, struct node_queued *queued, uint32_t lane,
                      uint64_t cause)
{
    const struct share_key key = {.cause = cause, .lane = (uint16_t)lane};
    KV_ASSERT(cause != 0);
    if (memcmp(&queued->share->key, &key, sizeof key) != 0) {
        detach(queue, queued);
        attach(queue, queued, share_of(queue, &key, NULL));
    }
}

void node_queue_step_aside(struct node_queue *queue, struct node_queued *queued, uint64_t cause)
{
    put_aside(queue, queued, lane_of(&queued->arrival), cause);
    queued->was_aside = true;
}

static struct node_share *aside_for(const struct node_queue *queue, uint32_t lane, uint64_t cause)
{
    const struct share_key key = {.cause = cause, .lane = (uint16_t)lane};
    struct node_share *share = NULL;
    HASH_FIND(hh, queue->shares, &key, sizeof key, share);
    return share;
}

bool node_queue_has_aside(const struct node_queue *queue, uint32_t lane, uint64_t cause)
{
    return queue->counts.aside[lane] > 0 && aside_for(queue, lane, cause) != NULL;
}

struct node_queued *node_queue_first_aside(const struct node_queue *queue, uint32_t lane,
                                           uint64_t cause)
{
    const struct node_share *share =
        queue->counts.aside[lane] > 0 ? aside_for(queue, lane, cause) : NULL;
    return share == NULL ? NULL : TAILQ_FIRST(&share->requests);
}

struct node_queued *node_queue_previous(const struct node_queued *queued)
{
    struct node_queued *previous = TAILQ_PREV(queued, queued_list, in_share);
    return previous != NULL ? previous : TAILQ_LAST(&queued->share->requests, queued_list);
}

void node_queue_put_first(struct node_queued *queued)
{
    TAILQ_REMOVE(&queued->share->requests, queued, in_share);
    TAILQ_INSERT_HEAD(&queued->share->requests, queued, in_share);
}

static void resume(struct node_queue *queue, const struct node_share *share)
{
    struct node_share *resumed = &queue->resumed[share->key.lane];
    for (struct node_queued *next = TAILQ_FIRST(&share->requests); next != NULL;) {
        struct node_queued *queued = next;
        next = TAILQ_NEXT(queued, in_share);
        detach(queue, queued); /* the last request ends the share */
        attach(queue, queued, resumed);
    }
}

void node_queue_resume(struct node_queue *queue, uint32_t lane, uint64_t cause)
{
    const struct node_share *share = aside_for(queue, lane, cause);
    if (share != NULL) {
        resume(queue, share);
    }
}

void node_queue_resume_all(struct node_queue *queue, uint32_t lane)
{
    for (struct node_share *next = queue->shares; next != NULL;) {
        const struct node_share *share = next;
        next = share->hh.next;
        if (share->key.cause != 0 && share->key.lane == lane) {
            resume(queue, share);
        }
    }
}

void node_queue_keep(struct node_queue *queue, struct node_queued *queued, kv_instant expires)
{
    queued->copies = 0;
    put_aside(queue, queued, NODE_LANE_KEPT, 1);
    node_queue_postpone(queue, queued, expires);
}

void node_queue_postpone(struct node_queue *queue, struct node_queued *queued, kv_instant expires)
{
    LIST_REMOVE(queued, in_tick);
    queued->arrival.expires = expires;
    schedule(queue, queued);
}

bool node_queue_rejoin(struct node_queue *queue, struct node_queued *queued)
{
    const bool was_resumed = queued->share->parent == NULL;
    if (was_resumed) {
        detach(queue, queued);
        attach(queue, queued, connection_of(queue, &queued->arrival));
    }
    return was_resumed;
}

void node_queue_rest(struct node_queue *queue, struct node_queued *queued)
{
    (void)node_queue_rejoin(queue, queued);
    struct node_share *connection = queued->share;
    leave_list(queue, connection);
    TAILQ_INSERT_TAIL(&queue->resting, connection, in_list);
    connection->place = SHARE_RESTING;
}

void node_queue_wake(struct node_queue *queue)
{
    while (!TAILQ_EMPTY(&queue->resting)) {
        struct node_share *connection = TAILQ_FIRST(&queue->resting);
        leave_list(queue, connection);
        join_round(connection);
    }
}

/* ---- Refusals ---- */

struct node_queued *node_queue_expired(struct node_queue *queue, kv_instant now)
{
    const uint64_t tick = now.us / NODE_QUEUE_TICK_US;
    if (queue->tick + NODE_QUEUE_TICKS < tick) {
        queue->tick = tick - NODE_QUEUE_TICKS;
    }
    while (LIST_EMPTY(&queue->due) && queue->tick < tick) {
        struct node_queued *next = LIST_FIRST(&queue->ticks[queue->tick++ % NODE_QUEUE_TICKS]);
        while (next != NULL) {
            struct node_queued *queued = next;
            next = LIST_NEXT(queued, in_tick);
            if (queued->arrival.expires.us / NODE_QUEUE_TICK_US < queue->tick) {
                LIST_REMOVE(queued, in_tick);
                schedule(queue, queued);
            }
        }
    }
    return LIST_FIRST(&queue->due);
}

void node_queue_recall(struct node_queue *queue, const bool *users, uint32_t user_count)
{
    for (struct node_queued *queued = queue->by_id; queued != NULL; queued = queued->hh.next) {
        if (queued->arrival.route.user < user_count && users[queued->arrival.route.user]) {
            queued->arrival.expires = (kv_instant){0};
            LIST_REMOVE(queued, in_tick);
            LIST_INSERT_HEAD(&queue->due, queued, in_tick);
        }
    }
}

static struct node_share *find_heaviest(struct node_queue *queue)
{
    struct node_share *heaviest = &queue->resumed[0];
    for (uint32_t lane = 1; lane < NODE_LANES; lane++) {
        heaviest = queue->resumed[lane].bytes > heaviest->bytes ? &queue->resumed[lane] : heaviest;
    }
    for (struct node_share *share = queue->shares; share != NULL; share = share->hh.next) {
        heaviest = share->bytes > heaviest->bytes ? share : heaviest;
    }
    return heaviest;
}

struct node_queued *node_queue_heaviest(struct node_queue *queue)
{
    if (queue->heaviest == NULL || queue->heaviest->bytes <= queue->heaviest_until) {
        queue->heaviest = find_heaviest(queue);
        queue->heaviest_until = queue->heaviest->bytes - queue->heaviest->bytes / HEAVIEST_PART - 1;
    }
    KV_ASSERT(queue->heaviest->bytes > 0);
    return TAILQ_LAST(&queue->heaviest->requests, queued_list);
}

void node_queue_check(const struct node_queue *queue)
{
    struct node_queue_counts found = {0};
    for (const struct node_queued *queued = queue->by_id; queued != NULL;
         queued = queued->hh.next) {
        const struct node_share *share = queued->share;
        const uint32_t lane = queued->copies == 0 ? NODE_LANE_KEPT : lane_of(&queued->arrival);
        KV_ASSERT(queued->copies <= NODE_QUEUE_COPIES_MAX); /* AQ1 */
        KV_ASSERT(share->key.lane == lane && share->bytes >= bytes_of(queued));
        KV_ASSERT(share->parent == NULL || share->place > SHARE_OUT);
        found.bytes += bytes_of(queued);
        ++*(share->key.cause != 0 ? &found.aside[lane] : &found.waiting[lane]);
    }
    KV_ASSERT(memcmp(&found, &queue->counts, sizeof found) == 0); /* AQ2 */
}
