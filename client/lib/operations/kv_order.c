/* SPDX-License-Identifier: Apache-2.0 */
/* kv_order: keeps a write from overtaking an earlier, bundled write of the same key [bundles.md,
 * BU4]. Such a write is "kept back" until the bundles ahead of it have ended.
 *
 * A kept write claims its own keys, and each claim records the bundles that the write waits for. A
 * later write of one of those keys therefore waits at least as long, provided that it names all of
 * the first write's partitions.
 *
 * Kept writes are released in the order of their submission. A released write may join a new bundle
 * only if no other write waits behind it. So no write ever waits for a bundle that was opened after
 * it was submitted. */
#include "client/lib/operations/kv_order.h"

#include <sys/param.h>
#include <xxhash.h>

#include "client/lib/kv_internal.h"
#include "partition/command/borrowing.h"

#define CHAINS 1024

struct kv_kept {
    TAILQ_ENTRY(kv_kept) link;
    struct kv_call *call;
    struct kv_ahead ahead;
    /* A wide command is a procedure call or has ranges, so it does not name all its keys. It may
     * write any key of `range` in its partitions. */
    bool is_wide;
    struct wire_range range; /* The range's bytes follow the claims. */
    uint32_t count;
    struct kv_key_claim claims[];
};

struct kv_order {
    uint64_t serial;
    uint32_t wide_count;
    TAILQ_HEAD(, kv_pending) pending;         /* oldest first */
    TAILQ_HEAD(, kv_kept) kept;               /* oldest first; at most outstanding_max */
    LIST_HEAD(, kv_key_claim) chains[CHAINS]; /* newest first */
};

uint64_t kv_order_hash(kv_slice key)
{
    return XXH3_64bits(key.data, key.size);
}

static void widen(struct kv_ahead *ahead, struct kv_ahead other)
{
    ahead->groups.bits |= other.groups.bits;
    ahead->serial = MAX(ahead->serial, other.serial);
}

static const struct kv_key_claim *newest_claim(const struct kv_order *order, uint64_t hash)
{
    const struct kv_key_claim *claim = LIST_FIRST(&order->chains[hash % CHAINS]);
    while (claim != NULL && claim->hash != hash) {
        claim = LIST_NEXT(claim, link);
    }
    return claim;
}

static bool is_within(kv_group_set part, kv_group_set whole)
{
    return (part.bits & ~whole.bits) == 0;
}

/* Return what a new write of `key`, which goes to `groups`, must wait for. It does not wait for an
 * earlier write that spans other partitions as well: such a write promises no order, and waiting
 * for it would let an outage of those partitions delay the new one. */
static struct kv_ahead ahead_of_key(const struct kv_order *order, kv_slice key, uint64_t hash,
                                    kv_group_set groups)
{
    struct kv_ahead ahead = {0};
    bool has_all = false;
    for (const struct kv_key_claim *claim = newest_claim(order, hash); claim != NULL && !has_all;
         claim = LIST_NEXT(claim, link)) {
        const struct kv_ahead *other = claim->ahead;
        if (claim->hash == hash &&
            (kv_group_set_count(other->named) == 1 || /* The key may have moved. */
             is_within(other->named, groups) || is_within(other->groups, groups))) {
            widen(&ahead, *other);
            has_all = other->named.bits == groups.bits;
        }
    }
    for (const struct kv_kept *kept = TAILQ_FIRST(&order->kept);
         order->wide_count > 0 && kept != NULL; kept = TAILQ_NEXT(kept, link)) {
        if (kept->is_wide && (kept->ahead.named.bits & groups.bits) != 0 &&
            wire_range_has(kept->range, key)) {
            widen(&ahead, kept->ahead);
        }
    }
    return ahead;
}

static struct kv_ahead ahead_of_groups(const struct kv_order *order, kv_group_set groups)
{
    struct kv_ahead ahead = {0};
    const struct kv_pending *pending;
    const struct kv_kept *kept;
    TAILQ_FOREACH(pending, &order->pending, link)
    {
        if (is_within(pending->self.groups, groups)) {
            widen(&ahead, pending->self);
        }
    }
    TAILQ_FOREACH(kept, &order->kept, link)
    {
        if (is_within(kept->ahead.named, groups) || is_within(kept->ahead.groups, groups)) {
            widen(&ahead, kept->ahead);
        }
    }
    return ahead;
}

/* Return whether a write of `key` may join a bundle now. A write to one partition need not wait for
 * a bundle that spans several. But it may not join a bundle while that one claims its key, because
 * the node could then refuse its whole bundle. */
bool kv_order_is_free(const struct kv_order *order, kv_slice key, uint64_t hash,
                      kv_group_set groups)
{
    return order == NULL ||
           ((kv_group_set_count(groups) > 1 || newest_claim(order, hash) == NULL) &&
            ahead_of_key(order, key, hash, groups).serial == 0);
}

static void add_claim(struct kv_order *order, struct kv_key_claim *claim, uint64_t hash,
                      const struct kv_ahead *ahead)
{
    claim->hash = hash;
    claim->ahead = ahead;
    LIST_INSERT_HEAD(&order->chains[hash % CHAINS], claim, link);
}

static void remove_claims(struct kv_key_claim *claims, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        LIST_REMOVE(&claims[i], link);
    }
}

/* ---- Bundles ---- */

void kv_order_begin(struct kv_order **order, struct kv_pending *pending, kv_group_set groups)
{
    if (*order == NULL) {
        *order = kv_alloc_zero(1, sizeof **order);
        TAILQ_INIT(&(*order)->pending);
        TAILQ_INIT(&(*order)->kept);
    }
    (*order)->serial++;
    pending->self = (struct kv_ahead){groups, (*order)->serial, groups};
    TAILQ_INSERT_TAIL(&(*order)->pending, pending, link);
}

void kv_order_claim(struct kv_order *order, const struct kv_pending *pending,
                    struct kv_key_claim *claim, uint64_t hash)
{
    add_claim(order, claim, hash, &pending->self);
}

static bool has_pending(const struct kv_order *order, struct kv_ahead ahead)
{
    for (const struct kv_pending *pending = TAILQ_FIRST(&order->pending);
         pending != NULL && pending->self.serial <= ahead.serial;
         pending = TAILQ_NEXT(pending, link)) {
        if (is_within(pending->self.groups, ahead.groups)) {
            return true;
        }
    }
    return false;
}

static bool has_follower(const struct kv_order *order, const struct kv_kept *kept)
{
    bool has = order->wide_count > 0;
    for (uint32_t i = 0; i < kept->count && !has; i++) {
        has = newest_claim(order, kept->claims[i].hash) != &kept->claims[i];
    }
    return has;
}

void kv_order_end(kv_client *client, struct kv_pending *pending, struct kv_key_claim *claims,
                  uint32_t count, struct kv_call **ret_free)
{
    struct kv_order *order = client->bundles.order;
    remove_claims(claims, count);
    TAILQ_REMOVE(&order->pending, pending, link);
    struct kv_kept *next = TAILQ_FIRST(&order->kept);
    while (next != NULL) {
        struct kv_kept *kept = next;
        next = TAILQ_NEXT(kept, link);
        if (has_pending(order, kept->ahead)) {
            continue;
        }
        struct kv_call *call = kept->call;
        const bool joins = ret_free != NULL && call->may_join && !has_follower(order, kept);
        kv_order_forget(order, call);
        if (joins) {
            *ret_free = call;
            ret_free = &call->next;
        } else {
            const struct client_event event = {
                .kind = CLIENT_EVENT_LET_GO, .now = kv_now(), .submit.context = call};
            const enum status status = client_step(client->core, &event, &client->effects);
            KV_ASSERT(status == STATUS_OK);
        }
    }
    KV_ASSERT(!TAILQ_EMPTY(&order->pending) || TAILQ_EMPTY(&order->kept)); /* [bundles.md, BU4] */
}

/* ---- Writes that are kept back ---- */

static bool is_wide(const struct wire_command *command)
{
    return command->ranges.count > 0 || wire_command_called_tag(command).size > 0;
}

struct wire_range kv_order_join(struct wire_range a, struct wire_range b)
{
    const bool ends_later = b.to.size == 0 || (a.to.size > 0 && kv_slice_compare(b.to, a.to) > 0);
    return (struct wire_range){kv_slice_compare(b.from, a.from) < 0 ? b.from : a.from,
                               ends_later ? b.to : a.to};
}

struct wire_range kv_order_hull(const struct wire_ranges *ranges)
{
    struct wire_range hull = ranges->count > 0 ? ranges->of[0].range : (struct wire_range){0};
    for (uint32_t i = 1; i < ranges->count; i++) {
        hull = kv_order_join(hull, ranges->of[i].range);
    }
    return hull;
}

static kv_slice copy_to(uint8_t *room, kv_slice bytes)
{
    if (bytes.size > 0) {
        memcpy(room, bytes.data, bytes.size);
    }
    return kv_slice_of(room, bytes.size);
}

struct wire_range kv_order_copy(uint8_t *room, struct wire_range range)
{
    return (struct wire_range){copy_to(room, range.from),
                               copy_to(room + range.from.size, range.to)};
}

static void keep(struct kv_order *order, const struct client_submit *submit, struct kv_ahead ahead,
                 kv_group_set groups)
{
    const struct wire_command *command = submit->command;
    const struct wire_range hull = kv_order_hull(&command->ranges);
    struct kv_kept *kept = kv_alloc(sizeof *kept + command->key_count * sizeof *kept->claims +
                                    hull.from.size + hull.to.size);
    uint8_t *room = (uint8_t *)&kept->claims[command->key_count];
    *kept = (struct kv_kept){.call = submit->context,
                             .ahead = {ahead.groups, ahead.serial, groups},
                             .is_wide = is_wide(command),
                             .range = kv_order_copy(room, hull),
                             .count = command->key_count};
    for (uint32_t i = 0; i < kept->count; i++) {
        add_claim(order, &kept->claims[i], kv_order_hash(command->keys[i]), &kept->ahead);
    }
    TAILQ_INSERT_TAIL(&order->kept, kept, link);
    order->wide_count += kept->is_wide;
    kept->call->kept = kept;
}

/* Return whether the command may have to be kept back. A command with a fencing token never is: a
 * bundled put of the locked key waits for the lock, so the holder would deadlock with that put. */
static bool may_wait(const struct kv_order *order, const struct wire_command *command)
{
    return order != NULL && !TAILQ_EMPTY(&order->pending) && !wire_op_is_read_only(command->op) &&
           !wire_command_has_token(command);
}

enum status kv_order_submit(kv_client *client, const struct client_event *event)
{
    struct kv_order *order = client->bundles.order;
    const struct wire_command *command = event->submit.command;
    if (!may_wait(order, command)) {
        return client_step(client->core, event, &client->effects);
    }
    struct kv_ahead ahead = {0};
    kv_group_set groups = {command->ranges.count > 0 ? UINT64_MAX : 0};
    for (uint32_t i = 0; i < command->key_count; i++) {
        groups.bits |= kv_group_set_of(client_partition_of(client->core, command->keys[i])).bits;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        const kv_slice key = command->keys[i];
        widen(&ahead, ahead_of_key(order, key, kv_order_hash(key), groups));
    }
    if (is_wide(command)) {
        widen(&ahead, ahead_of_groups(order, groups));
    }
    struct client_event marked = *event;
    marked.submit.is_kept_back = ahead.serial != 0;
    if (marked.submit.is_kept_back) {
        keep(order, &event->submit, ahead, groups);
    }
    return client_step(client->core, &marked, &client->effects);
}

void kv_order_forget(struct kv_order *order, struct kv_call *call)
{
    struct kv_kept *kept = call->kept;
    KV_ASSERT(kept != NULL);
    call->kept = NULL;
    remove_claims(kept->claims, kept->count);
    TAILQ_REMOVE(&order->kept, kept, link);
    order->wide_count -= kept->is_wide;
    kv_free(kept);
}

void kv_order_forget_all(struct kv_order *order)
{
    while (order != NULL && !TAILQ_EMPTY(&order->kept)) {
        kv_order_forget(order, TAILQ_FIRST(&order->kept)->call);
    }
}

void kv_order_close(struct kv_order **order)
{
    kv_order_forget_all(*order);
    kv_free(*order);
    *order = NULL;
}
