/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_backlog: the requests that wait in the gateway, and the order of one peer's requests.
 *
 * The client keeps the order in which a peer's requests are submitted [kv_sequence.h, KO9]. So
 * only a request that is parked here could be overtaken. A peer has a *backlog* for each class in
 * which it has such requests, and the backlogs take turns.
 *
 * ZO1 A request goes behind those of its backlog. If it shares a key with one of another backlog,
 *     it also waits for all of its peer's older ones. A range counts as all keys, but two reads
 *     need no order if one has a range.
 * ZO2 Requests under a lock have backlogs of their own, and wait for no request without one,
 *     because that may be waiting for the lock [KO2].
 * ZO3 A request that the client keeps behind an earlier one is no load on the store, so it leaves
 *     its window. A backlog pauses while its peer has BEHIND_MAX of those in its class, so a long
 *     queue on one key leaves the class to the other peers.
 * ZO4 A key's queue is bounded in time, here and in the client [KO9]. A peer that sends more than
 *     one key can take would otherwise get all its later answers late.
 *
 * Tests. tests/gate/test_zeromq.py, tests/gate/impatient.py */
#include <string.h>
#include <xxhash.h>

#include "client/gate/access/shared.h"
#include "client/gate/zeromq/zeromq_internal.h"
#include "multicast/base/assert.h"
#include "multicast/base/hash_table.h"
#include "partition/command/call.h"

/* [ZO3] This fills one run of libkv while another is under way. */
#define BEHIND_MAX 256

/* A key of a parked request. The peer's table has the newest mention of each key. */
struct mention {
    uint64_t hash;
    const struct backlog *backlog; /* NULL: the table does not have this mention */
    UT_hash_handle hh;
};

struct parked {
    STAILQ_ENTRY(parked) in_backlog;
    struct place *place;
    uint64_t serial;
    bool follows_all; /* [ZO1] waits for all of its peer's older requests */
    bool is_wide;     /* The request has a range or a token, and mentions no keys. */
    bool writes;      /* or has a token */
    struct kv_buffer mentions;
    size_t envelope_size, line_size, counted_bytes;
    uint8_t bytes[]; /* the used part of its envelope, and its line */
};

/* Only the first request of a backlog has a ticket of its window. */
struct backlog {
    struct peer *peer;
    const struct zeromq_class *request_class;
    bool has_tokens; /* [ZO2] requests under a lock have their own backlog */
    STAILQ_HEAD(, parked) parked;
    LIST_ENTRY(backlog) in_peer;
    TAILQ_ENTRY(backlog) in_turn;
};

/* A peer is known while it has a backlog, or a request that is behind another. */
struct peer {
    uint64_t caller;
    LIST_HEAD(, backlog) backlogs;
    struct mention *mentions;
    uint32_t counts[2][2]; /* the parked requests, by `is_wide` and `writes` */
    uint32_t behind_count;
    uint16_t behind_counts[GATE_CLASSES];
    UT_hash_handle hh;
};

/* ---- Peers ---- */

static struct peer *find_peer(const struct envelope *from)
{
    struct peer *peer = NULL;
    HASH_FIND(hh, from->server->peers, &from->caller, sizeof from->caller, peer);
    return peer;
}

static struct peer *ensure_peer(const struct envelope *from)
{
    struct peer *peer = find_peer(from);
    if (peer == NULL) {
        peer = kv_alloc_zero(1, sizeof *peer);
        peer->caller = from->caller;
        HASH_ADD(hh, from->server->peers, caller, sizeof peer->caller, peer);
    }
    return peer;
}

static void maybe_forget_peer(struct zeromq_server *server, struct peer *peer)
{
    if (LIST_EMPTY(&peer->backlogs) && peer->behind_count == 0) {
        HASH_DELETE(hh, server->peers, peer);
        kv_free(peer);
    }
}

void zeromq_note_behind(const struct envelope *from, struct place *place)
{
    place->behind = ensure_peer(from);
    place->behind->behind_count++;
    place->behind->behind_counts[place->request_class - from->server->classes]++;
    if (place->ticket.state != WINDOW_OUTSIDE) {
        window_leave(&place->ticket, /* answer */ NULL, kv_now_us());
    }
}

void zeromq_end_behind(struct zeromq_server *server, struct place *place)
{
    if (place->behind != NULL) {
        place->behind->behind_count--;
        place->behind->behind_counts[place->request_class - server->classes]--;
        maybe_forget_peer(server, place->behind);
        place->behind = NULL;
    }
}

/* ---- Keys ---- */

/* A call stands for all keys of its tag, so each of those counts as the tag. */
static void add_mention(void *mentions, kv_bytes bytes)
{
    const kv_slice key = gate_slice(bytes);
    const kv_slice name = wire_has_tag(key) ? wire_tag_of(key) : key;
    const struct mention mention = {.hash = XXH3_64bits(name.data, name.size)};
    kv_buffer_append(mentions, &mention, sizeof mention);
}

/* List the keys of an operation. Return true instead if it is wide: it has a range or a token. */
static bool list_keys(const struct kvctl_operation *operation, struct kv_buffer *ret)
{
    const bool is_wide =
        operation->op.token.clock != 0 || !gate_each_key(&operation->op, add_mention, ret);
    if (is_wide) {
        kv_buffer_close(ret);
    }
    return is_wide;
}

static struct mention *mentions_of(const struct parked *parked, size_t *ret_count)
{
    *ret_count = parked->mentions.size / sizeof(struct mention);
    return (struct mention *)(void *)parked->mentions.data;
}

static struct mention *find_mention(const struct peer *peer, uint64_t hash)
{
    struct mention *found = NULL;
    HASH_FIND(hh, peer->mentions, &hash, sizeof hash, found);
    return found;
}

/* [ZO1] `own` is the request's backlog, or NULL. */
static bool meets_others(const struct peer *peer, const struct backlog *own,
                         const struct parked *request)
{
    size_t count;
    const struct mention *mentions = mentions_of(request, &count);
    bool meets = false;
    for (int is_wide = !request->is_wide; is_wide <= 1; is_wide++) {
        meets |= peer->counts[is_wide][true] > 0 ||
                 (request->writes && peer->counts[is_wide][false] > 0);
    }
    for (size_t i = 0; i < count && !meets; i++) {
        const struct mention *found = find_mention(peer, mentions[i].hash);
        meets = found != NULL && found->backlog != own;
    }
    return meets;
}

static void unlist(struct peer *peer, struct mention *mention)
{
    if (mention != NULL && mention->backlog != NULL) {
        KV_ASSERT(peer->mentions != NULL);
        HASH_DELETE(hh, peer->mentions, mention);
        mention->backlog = NULL;
    }
}

/* ---- Backlogs ---- */

static struct backlog *find_backlog(const struct peer *peer,
                                    const struct zeromq_class *request_class, bool has_token)
{
    struct backlog *backlog = peer == NULL ? NULL : LIST_FIRST(&peer->backlogs);
    while (backlog != NULL &&
           (backlog->request_class != request_class || backlog->has_tokens != has_token)) {
        backlog = LIST_NEXT(backlog, in_peer);
    }
    return backlog;
}

/* [ZO1, ZO2] A request waits for older ones on its keys, unless only it has a token. */
static bool awaits_older(const struct peer *peer, const struct parked *request, bool has_token)
{
    const struct backlog *other = request->follows_all ? LIST_FIRST(&peer->backlogs) : NULL;
    for (; other != NULL; other = LIST_NEXT(other, in_peer)) {
        if (STAILQ_FIRST(&other->parked)->serial < request->serial &&
            (!has_token || other->has_tokens)) {
            return true;
        }
    }
    return false;
}

/* [ZO3] A backlog pauses while too many of its peer's requests wait for their keys. */
static bool is_paused(const struct zeromq_server *server, const struct peer *peer,
                      const struct zeromq_class *request_class, bool has_token)
{
    return peer != NULL && !has_token &&
           peer->behind_counts[request_class - server->classes] >= BEHIND_MAX;
}

/* Take a request through its window. Return whether it may be submitted now. */
static bool is_admitted(const struct zeromq_server *server, const struct parked *request)
{
    struct place *place = request->place;
    const uint64_t now_us = place->window == NULL ? 0 : kv_now_us();
    if (place->window != NULL && place->ticket.state == WINDOW_OUTSIDE) {
        window_enter(place->window, &place->ticket, GATE_REQUEST_BYTES + request->line_size,
                     now_us);
    }
    return place->ticket.state != WINDOW_WAITS && zeromq_has_room(server, place->request_class);
}

static struct backlog *backlog_new(const struct envelope *from,
                                   const struct zeromq_class *request_class, bool has_token)
{
    struct backlog *backlog = kv_alloc(sizeof *backlog);
    *backlog = (struct backlog){ensure_peer(from), request_class, .has_tokens = has_token};
    STAILQ_INIT(&backlog->parked);
    LIST_INSERT_HEAD(&backlog->peer->backlogs, backlog, in_peer);
    TAILQ_INSERT_TAIL(&from->server->backlogs, backlog, in_turn);
    return backlog;
}

/* The text is kept and parsed again, because it is much smaller than its operation. */
static void park(const struct envelope *from, kv_slice line, const struct parked *request,
                 struct backlog *backlog)
{
    const size_t used = offsetof(struct envelope, frames) + from->count * sizeof from->frames[0];
    struct parked *parked = kv_alloc(sizeof *parked + used + line.size);
    struct peer *peer = backlog->peer;
    size_t count;
    *parked = *request;
    parked->envelope_size = used;
    memcpy(mempcpy(parked->bytes, from, used), line.data, line.size);
    STAILQ_INSERT_TAIL(&backlog->parked, parked, in_backlog);
    peer->counts[parked->is_wide][parked->writes]++;
    struct mention *mentions = mentions_of(parked, &count);
    for (struct mention *mention = mentions; count-- > 0; mention++) {
        unlist(peer, find_mention(peer, mention->hash));
        mention->backlog = backlog;
        HASH_ADD(hh, peer->mentions, hash, sizeof mention->hash, mention);
    }
    parked->counted_bytes =
        used + line.size + parked->mentions.capacity + gate_json_bytes(parked->place->id);
    gate_share_set(&from->server->parked,
                   gate_share_bytes(&from->server->parked) + parked->counted_bytes);
}

bool zeromq_maybe_park(const struct envelope *from, kv_slice line,
                       const struct kvctl_operation *operation, struct place *place)
{
    struct zeromq_server *server = from->server;
    const bool has_token = operation->op.token.clock != 0;
    const struct peer *peer = find_peer(from);
    struct backlog *backlog = find_backlog(peer, place->request_class, has_token);
    const bool has_backlogs = peer != NULL && !LIST_EMPTY(&peer->backlogs);
    struct parked request = {.place = place,
                             .serial = ++server->parked_serial,
                             .writes = has_token || gate_is_write(&operation->op),
                             .line_size = line.size};
    if (has_backlogs) {
        request.is_wide = list_keys(operation, &request.mentions);
        request.follows_all = meets_others(peer, backlog, &request);
    }
    if (backlog == NULL && !awaits_older(peer, &request, has_token) &&
        !is_paused(server, peer, place->request_class, has_token) &&
        is_admitted(server, &request)) {
        kv_buffer_close(&request.mentions);
        return false;
    }
    if (!has_backlogs) {
        request.is_wide = list_keys(operation, &request.mentions);
    }
    park(from, line, &request,
         backlog != NULL ? backlog : backlog_new(from, place->request_class, has_token));
    return true;
}

/* Take a backlog's first request, which the caller frees. The backlog ends, or has its next turn
 * after all others. */
static struct parked *unpark(struct zeromq_server *server, struct backlog *backlog)
{
    struct parked *parked = STAILQ_FIRST(&backlog->parked);
    struct peer *peer = backlog->peer;
    size_t count;
    struct mention *mentions = mentions_of(parked, &count);
    for (size_t i = 0; i < count; i++) {
        unlist(peer, &mentions[i]);
    }
    kv_buffer_close(&parked->mentions);
    peer->counts[parked->is_wide][parked->writes]--;
    gate_share_set(&server->parked, gate_share_bytes(&server->parked) - parked->counted_bytes);
    STAILQ_REMOVE_HEAD(&backlog->parked, in_backlog);
    TAILQ_REMOVE(&server->backlogs, backlog, in_turn);
    if (STAILQ_EMPTY(&backlog->parked)) {
        LIST_REMOVE(backlog, in_peer);
        kv_free(backlog);
        maybe_forget_peer(server, peer);
    } else {
        TAILQ_INSERT_TAIL(&server->backlogs, backlog, in_turn);
    }
    return parked;
}

/* Start or refuse a backlog's first request. Return false if it still waits. It is refused only
 * after those that it follows, or its own followers would pass them. */
static bool advance(struct zeromq_server *server, struct backlog *backlog)
{
    const struct parked *first = STAILQ_FIRST(&backlog->parked);
    struct place *place = first->place;
    const uint64_t now_us = kv_now_us();
    if (awaits_older(backlog->peer, first, backlog->has_tokens)) {
        return false;
    }
    const bool pauses =
        is_paused(server, backlog->peer, backlog->request_class, backlog->has_tokens);
    const bool is_overloaded =
        place->window != NULL && (place->window->limits || place->ticket.state == WINDOW_WAITS);
    /* [ZO4] A key's queue is bounded in time. */
    const bool is_late =
        (is_overloaded && now_us >= place->due_us) || (pauses && now_us >= place->queue_due_us);
    while (!is_late && place->ticket.state == WINDOW_WAITS) {
        if (window_next(place->window, now_us) == NULL) {
            return false;
        }
    }
    if (!is_late && (pauses || !is_admitted(server, first))) {
        return false;
    }
    struct parked *parked = unpark(server, backlog);
    struct envelope from = {0};
    memcpy(&from, parked->bytes, parked->envelope_size);
    if (is_late) {
        zeromq_expire(&from, place);
    } else {
        zeromq_start(&from, kv_slice_of(parked->bytes + parked->envelope_size, parked->line_size),
                     place);
    }
    kv_free(parked);
    return true;
}

/* One pass can free a backlog that it has already seen, or give it a ticket that waits. */
void zeromq_serve_backlogs(struct zeromq_server *server)
{
    for (bool has_advanced = true; has_advanced;) {
        has_advanced = false;
        for (struct backlog *next = TAILQ_FIRST(&server->backlogs); next != NULL;) {
            struct backlog *backlog = next;
            next = TAILQ_NEXT(backlog, in_turn);
            has_advanced |= advance(server, backlog);
        }
    }
}

void zeromq_drop_backlogs(struct zeromq_server *server)
{
    while (!TAILQ_EMPTY(&server->backlogs)) {
        struct parked *parked = unpark(server, TAILQ_FIRST(&server->backlogs));
        zeromq_leave(parked->place, /* peer_has_gone */ false, /* answered */ NULL);
        kv_free(parked);
    }
}
