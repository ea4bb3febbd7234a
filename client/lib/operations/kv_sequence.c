/* SPDX-License-Identifier: Apache-2.0 */
/* kv_sequence: see the header. Two operations meet if they have a key in common, which a hash table
 * finds. Ranges and unlocks name no keys, so they are compared with every operation in flight. */
#include "client/lib/operations/kv_sequence.h"

#include "client/core/client_closing.h"
#include "client/lib/kv_internal.h"

#define CHAINS 4096

enum reach { REACH_KEYS, REACH_RANGE, REACH_TOKEN };

struct claim {
    LIST_ENTRY(claim) link;
    uint64_t hash;
    struct kv_ticket *ticket;
};

struct kv_ticket {
    LIST_ENTRY(kv_ticket) in_all, in_wide;
    struct kv_call *call;
    uint64_t serial;
    uint64_t awaited; /* An earlier operation counts once for each key that it shares. */
    enum reach reach;
    bool is_followed; /* Nothing waits for a lock or an unlock, which change no value. */
    kv_timestamp token;
    struct wire_range hull; /* covers its keys and ranges; the bytes follow the claims */
    uint32_t count;
    struct claim claims[];
};

struct kv_sequence {
    uint64_t serial;
    LIST_HEAD(, kv_ticket) all, wide;
    LIST_HEAD(, claim) chains[CHAINS];
};

kv_status kv_client_keep_order(kv_client *client, bool on)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held) {
        return KV_INVALID;
    }
    client->keeps_order = on;
    return KV_OK;
}

/* ---- Who waits for whom ---- */

/* [KO2] An operation without the token may be waiting for this very lock. */
static bool must_follow(const struct kv_ticket *later, const struct kv_ticket *earlier)
{
    return later->serial > earlier->serial && earlier->is_followed &&
           (later->token.clock.value == 0 || earlier->token.clock.value != 0);
}

static bool meet_widely(const struct kv_ticket *a, const struct kv_ticket *b)
{
    if (a->reach == REACH_TOKEN || b->reach == REACH_TOKEN) {
        return kv_timestamp_compare(a->token, b->token) == 0;
    }
    return wire_range_meets(a->hull, b->hull);
}

/* The relation is symmetric, so an operation releases exactly what the later ones have counted. */
static void visit_met(const struct kv_sequence *sequence, const struct kv_ticket *own,
                      void (*visit)(struct kv_ticket *other, void *context), void *context)
{
    for (uint32_t i = 0; i < own->count; i++) {
        const uint64_t hash = own->claims[i].hash;
        for (const struct claim *claim = LIST_FIRST(&sequence->chains[hash % CHAINS]);
             claim != NULL; claim = LIST_NEXT(claim, link)) {
            if (claim->hash == hash) {
                visit(claim->ticket, context);
            }
        }
    }
    const bool is_wide = own->reach != REACH_KEYS;
    for (struct kv_ticket *other = is_wide ? LIST_FIRST(&sequence->all)
                                           : LIST_FIRST(&sequence->wide);
         other != NULL; other = is_wide ? LIST_NEXT(other, in_all) : LIST_NEXT(other, in_wide)) {
        if (meet_widely(own, other)) {
            visit(other, context);
        }
    }
}

/* ---- Adding ---- */

static struct wire_range hull_of(const struct wire_command *command, uint8_t room[KV_KEY_BYTES_MAX])
{
    if (command->op == WIRE_OP_SCAN) {
        return wire_command_range(command);
    }
    if (command->key_count == 0) {
        return kv_order_hull(&command->ranges);
    }
    kv_slice least = command->keys[0];
    kv_slice most = least;
    for (uint32_t i = 1; i < command->key_count; i++) {
        least = kv_slice_compare(command->keys[i], least) < 0 ? command->keys[i] : least;
        most = kv_slice_compare(command->keys[i], most) > 0 ? command->keys[i] : most;
    }
    const struct wire_range keys = {least, wire_key_after(most, room)};
    return command->ranges.count == 0 ? keys : kv_order_join(keys, kv_order_hull(&command->ranges));
}

static void count_cb(struct kv_ticket *earlier, void *context)
{
    struct kv_ticket *own = context;
    own->awaited += must_follow(own, earlier);
}

bool kv_sequence_add(struct kv_sequence **sequence, struct kv_call *call,
                     const struct wire_command *command)
{
    const enum reach reach = command->op == WIRE_OP_UNLOCK ? REACH_TOKEN
                             : command->op == WIRE_OP_SCAN || command->ranges.count > 0
                                 ? REACH_RANGE
                                 : REACH_KEYS;
    const uint32_t count = reach == REACH_KEYS ? command->key_count : 0;
    if (reach == REACH_KEYS && (count == 0 || command->op == WIRE_OP_LOCKS)) {
        return false;
    }
    if (*sequence == NULL) {
        *sequence = kv_alloc_zero(1, sizeof **sequence);
    }
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range hull = hull_of(command, room);
    struct kv_ticket *own =
        kv_alloc(sizeof *own + count * sizeof *own->claims + hull.from.size + hull.to.size);
    (*sequence)->serial++;
    *own = (struct kv_ticket){.call = call,
                              .serial = (*sequence)->serial,
                              .reach = reach,
                              .token = command->token,
                              .is_followed = reach != REACH_TOKEN && command->op != WIRE_OP_LOCK,
                              .count = count};
    own->hull = kv_order_copy((uint8_t *)&own->claims[count], hull);
    for (uint32_t i = 0; i < count; i++) {
        struct claim *claim = &own->claims[i];
        *claim = (struct claim){.hash = kv_order_hash(command->keys[i]), .ticket = own};
        LIST_INSERT_HEAD(&(*sequence)->chains[claim->hash % CHAINS], claim, link);
    }
    LIST_INSERT_HEAD(&(*sequence)->all, own, in_all);
    if (reach != REACH_KEYS) {
        LIST_INSERT_HEAD(&(*sequence)->wide, own, in_wide);
    }
    call->ticket = own;
    visit_met(*sequence, own, count_cb, own);
    return own->awaited > 0;
}

/* ---- Removing ---- */

struct ending {
    kv_client *client;
    const struct kv_ticket *ticket;
    kv_status status;
};

static kv_token token_of(const struct kv_ticket *ticket)
{
    return (kv_token){.clock = ticket->token.clock.value, .group = ticket->token.group.value};
}

static bool is_later(const void *call, const void *context)
{
    const struct kv_ticket *other = ((const struct kv_call *)call)->ticket;
    return other != NULL && other->serial > ((const struct kv_ticket *)context)->serial;
}

static void release_cb(struct kv_ticket *later, void *context)
{
    const struct ending *ending = context;
    kv_client *client = ending->client;
    if (!must_follow(later, ending->ticket)) {
        return;
    }
    KV_ASSERT(later->awaited > 0); /* KO1 */
    later->awaited--;
    if (kv_status_in_doubt(ending->status) && later->reach != REACH_TOKEN) { /* [KO3] */
        client_cancel(client->core, later->call,
                      "it was not sent, because an earlier write of one of its keys is in doubt");
    }
    if (later->awaited == 0) {
        const struct client_event event = {
            .kind = CLIENT_EVENT_LET_GO, .now = kv_now(), .submit.context = later->call};
        const enum status status = client_step(client->core, &event, &client->effects);
        KV_ASSERT(status == STATUS_OK);
    }
}

void kv_sequence_remove(kv_client *client, struct kv_call *call, kv_status status)
{
    struct kv_ticket *own = call->ticket;
    if (!client->spent && status >= KV_OK) { /* [KO4] */
        client_renew_kept(client->core, kv_now(), is_later, own);
    }
    if (!client->spent) {
        visit_met(client->sequence, own, release_cb, &(struct ending){client, own, status});
    }
    for (uint32_t i = 0; i < own->count; i++) {
        LIST_REMOVE(&own->claims[i], link);
    }
    LIST_REMOVE(own, in_all);
    if (own->reach != REACH_KEYS) {
        LIST_REMOVE(own, in_wide);
    }
    if (own->reach == REACH_TOKEN) {
        kv_locks_on_unlock_end(client, token_of(own));
    }
    call->ticket = NULL;
    kv_free(own);
}

/* ---- Unlocks [KO5] ---- */

bool kv_sequence_holds_unlock(const struct kv_call *call)
{
    return call->ticket != NULL && call->ticket->reach == REACH_TOKEN && call->ticket->awaited > 0;
}

/* Return the unlock that follows `last` in the list, the first one for NULL, or else NULL. */
static const struct kv_ticket *next_unlock(const struct kv_sequence *sequence,
                                           const struct kv_ticket *last)
{
    if (sequence == NULL) {
        return NULL;
    }
    const struct kv_ticket *ticket =
        last == NULL ? LIST_FIRST(&sequence->wide) : LIST_NEXT(last, in_wide);
    while (ticket != NULL && ticket->reach != REACH_TOKEN) {
        ticket = LIST_NEXT(ticket, in_wide);
    }
    return ticket;
}

bool kv_sequence_holds_unlock_of(const struct kv_sequence *sequence, kv_token token)
{
    for (const struct kv_ticket *at = next_unlock(sequence, NULL); at != NULL;
         at = next_unlock(sequence, at)) {
        if (token_of(at).clock == token.clock && token_of(at).group == token.group) {
            return at->awaited > 0;
        }
    }
    return false;
}

static bool has_no_unlock(kv_client *client, struct kv_wait *wait)
{
    (void)wait;
    return client->spent || next_unlock(client->sequence, NULL) == NULL;
}

void kv_sequence_end_unlocks(kv_client *client, uint64_t until_us)
{
    if (has_no_unlock(client, NULL)) {
        return;
    }
    kv_turn(client);
    (void)kv_wait(client, until_us, has_no_unlock, NULL);
    for (const struct kv_ticket *at = next_unlock(client->sequence, NULL);
         at != NULL && !client->spent; at = next_unlock(client->sequence, at)) {
        (void)client_cancel(client->core, at->call, "the client was closed");
    }
}

void kv_sequence_close(struct kv_sequence **sequence)
{
    struct kv_ticket *next = *sequence == NULL ? NULL : LIST_FIRST(&(*sequence)->all);
    while (next != NULL) {
        struct kv_ticket *ticket = next;
        next = LIST_NEXT(ticket, in_all);
        kv_free(ticket);
    }
    kv_free(*sequence);
    *sequence = NULL;
}
