/* SPDX-License-Identifier: Apache-2.0 */
/* order_pass: delivers messages ahead of an open offer with which they share no key [isolation.md,
 * I12]. A candidate is a message that awaits delivery. order_pass.h explains the lines, and when a
 * candidate is free. */
#include <string.h>

#include "multicast/base/hash_table.h"
#include "multicast/order/order_internal.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wsign-conversion"
#pragma GCC diagnostic ignored "-Wunused-function"
#include <bsd/sys/tree.h>

/* A candidate's entry in the line of one of its keys. */
struct order_claim {
    uint64_t key;
    struct order_line *line; /* NULL: the message names the key twice */
    struct order_claims *owner;
    TAILQ_ENTRY(order_claim) link;
};

struct order_line {
    uint64_t key;
    struct order_line_list claims;
    UT_hash_handle hh;
};

struct order_claims {
    struct order_message *message;
    enum order_passing passing;
    uint32_t blocked; /* the number of lines in which another candidate is ahead */
    bool is_free;     /* the message is in the tree of free candidates */
    RB_ENTRY(order_claims) link;
    struct order_claim blocker; /* links it into pass->blockers, if nothing may pass it */
    uint32_t count;
    struct order_claim of[];
};

static int compare(const struct order_claims *a, const struct order_claims *b)
{
    return order_message_compare(a->message, b->message);
}

RB_HEAD(order_free_tree, order_claims);
RB_PROTOTYPE_INTERNAL(order_free_tree, order_claims, link, compare, static)
RB_GENERATE_INTERNAL(order_free_tree, order_claims, link, compare, static)
static_assert(sizeof(struct order_free_tree) == sizeof(struct order_claims *),
              "the tree's head is its root");

static struct order_free_tree *tree_of(struct order_pass *pass)
{
    return (struct order_free_tree *)(void *)&pass->rbh_root;
}

static void set_free(struct order_pass *pass, struct order_claims *claims, bool is_free)
{
    if (is_free && !claims->is_free) {
        RB_INSERT(order_free_tree, tree_of(pass), claims);
    } else if (!is_free && claims->is_free) {
        RB_REMOVE(order_free_tree, tree_of(pass), claims);
    }
    claims->is_free = is_free;
}

static void review(struct order_pass *pass, struct order_claims *claims)
{
    set_free(pass, claims,
             claims->passing == ORDER_PASSES && claims->blocked == 0 &&
                 order_message_is_ready(claims->message));
}

/* Return the last claim in the list that does not sort after `claims`, or NULL. A new candidate
 * usually sorts last, so the search starts at the end. */
static struct order_claim *find_before(struct order_line_list *list,
                                       const struct order_claims *claims)
{
    struct order_claim *before = TAILQ_LAST(list, order_line_list);
    while (before != NULL && compare(before->owner, claims) > 0) {
        before = TAILQ_PREV(before, order_line_list, link);
    }
    return before;
}

static void insert_after(struct order_line_list *list, struct order_claim *before,
                         struct order_claim *claim)
{
    if (before == NULL) {
        TAILQ_INSERT_HEAD(list, claim, link);
    } else {
        TAILQ_INSERT_AFTER(list, before, claim, link);
    }
}

/* `key` is already a hash, so the table uses it without hashing it again. */
static struct order_line *find_line(const struct order_pass *pass, uint64_t key)
{
    struct order_line *line = NULL;
    HASH_FIND_BYHASHVALUE(hh, pass->lines, &key, sizeof key, (unsigned)key, line);
    return line;
}

static struct order_line *line_of(struct order_pass *pass, uint64_t key)
{
    struct order_line *line = find_line(pass, key);
    if (line == NULL) {
        line = kv_alloc(sizeof *line);
        line->key = key;
        TAILQ_INIT(&line->claims);
        HASH_ADD_BYHASHVALUE(hh, pass->lines, key, sizeof line->key, (unsigned)key, line);
    }
    return line;
}

static void join_line(struct order_pass *pass, struct order_claim *claim)
{
    struct order_line *line = line_of(pass, claim->key);
    struct order_claim *first = TAILQ_FIRST(&line->claims);
    struct order_claim *before = find_before(&line->claims, claim->owner);
    if (before != NULL && before->owner == claim->owner) {
        claim->line = NULL;
        return;
    }
    claim->line = line;
    insert_after(&line->claims, before, claim);
    if (before != NULL) {
        claim->owner->blocked++;
    } else if (first != NULL) {
        first->owner->blocked++;
        review(pass, first->owner);
    }
}

static void leave_line(struct order_pass *pass, struct order_claim *claim)
{
    struct order_line *line = claim->line;
    const bool was_first = TAILQ_FIRST(&line->claims) == claim;
    TAILQ_REMOVE(&line->claims, claim, link);
    struct order_claim *first = TAILQ_FIRST(&line->claims);
    if (first == NULL) {
        KV_ASSERT(pass->lines != NULL);
        HASH_DELETE(hh, pass->lines, line);
        kv_free(line);
    } else if (was_first) {
        KV_ASSERT(first->owner->blocked > 0);
        first->owner->blocked--;
        review(pass, first->owner);
    }
}

static void join_lines(struct order_pass *pass, struct order_claims *claims)
{
    claims->blocked = 0;
    for (uint32_t i = 0; i < claims->count; i++) {
        join_line(pass, &claims->of[i]);
    }
    if (claims->passing == ORDER_BLOCKS) {
        insert_after(&pass->blockers, find_before(&pass->blockers, claims), &claims->blocker);
    }
    review(pass, claims);
}

static void leave_lines(struct order_pass *pass, struct order_claims *claims)
{
    set_free(pass, claims, false);
    if (claims->passing == ORDER_BLOCKS) {
        TAILQ_REMOVE(&pass->blockers, &claims->blocker, link);
    }
    for (uint32_t i = 0; i < claims->count; i++) {
        if (claims->of[i].line != NULL) {
            leave_line(pass, &claims->of[i]);
        }
    }
}

enum order_passing order_pass_classify(struct order *order, const struct order_message *message)
{
    kv_buffer_clear(&order->pass.keys);
    return order->settings.classify(order->settings.classify_context, message->entry,
                                    &order->pass.keys);
}

static void enter(struct order *order, struct order_message *message)
{
    const enum order_passing passing = order_pass_classify(order, message);
    const struct kv_buffer *keys = &order->pass.keys;
    const uint32_t count = (uint32_t)(keys->size / sizeof(uint64_t));
    struct order_claims *claims = kv_alloc(sizeof *claims + count * sizeof claims->of[0]);
    *claims = (struct order_claims){
        .message = message, .passing = passing, .blocker.owner = claims, .count = count};
    for (uint32_t i = 0; i < count; i++) {
        claims->of[i].owner = claims;
        memcpy(&claims->of[i].key, keys->data + i * sizeof(uint64_t), sizeof(uint64_t));
    }
    message->claims = claims;
    join_lines(&order->pass, claims);
}

/* Enter the new candidates into the lines of their keys. They have no claims yet, and are always
 * the last ones in log order. */
static void enter_new(struct order *order)
{
    struct order_message *message = NULL;
    for (struct order_message *earlier = order->candidates.latest;
         earlier != NULL && earlier->claims == NULL; earlier = earlier->earlier) {
        message = earlier;
    }
    for (; message != NULL; message = message->later) {
        enter(order, message);
    }
}

void order_pass(struct order *order)
{
    struct order_pass *pass = &order->pass;
    if (order->settings.classify == NULL || order->candidates.count < 2) {
        return;
    }
    KV_ASSERT(order->unresolved == 0); /* [O10] passing needs a settled log */
    enter_new(order);
    while (pass->rbh_root != NULL) {
        const struct order_claims *next = RB_MIN(order_free_tree, tree_of(pass));
        const struct order_claim *blocker = TAILQ_FIRST(&pass->blockers);
        if (blocker != NULL && compare(blocker->owner, next) < 0) {
            return;
        }
        order_deliver_one(order, next->message);
    }
}

/* Return whether a new command can be delivered at once, ahead of all candidates. At a settled
 * position of the log, no candidate's sort key exceeds the reach [multicast.md, rule 4], so
 * order_pass() would consider this command last. It would deliver it first only if no candidate is
 * free, blocks others, or shares a key with it. */
bool order_passes_all(struct order *order, const struct order_message *command)
{
    struct order_pass *pass = &order->pass;
    if (order->settings.classify == NULL || order->candidates.offers == 0 ||
        order->unresolved > 0 ||
        order_message_is_ready(order_candidates_first(&order->candidates))) {
        return false;
    }
    if (order->candidates.latest->claims == NULL) {
        enter_new(order);
    }
    if (pass->rbh_root != NULL || !TAILQ_EMPTY(&pass->blockers) ||
        order_pass_classify(order, command) != ORDER_PASSES) {
        return false;
    }
    for (size_t at = 0; at < pass->keys.size; at += sizeof(uint64_t)) {
        uint64_t key;
        memcpy(&key, pass->keys.data + at, sizeof key);
        if (find_line(pass, key) != NULL) {
            return false;
        }
    }
    return true;
}

void order_pass_rekey(struct order *order, struct order_message *message, kv_timestamp key)
{
    if (message->claims == NULL) {
        order_candidates_rekey(&order->candidates, message, key);
        return;
    }
    leave_lines(&order->pass, message->claims);
    order_candidates_rekey(&order->candidates, message, key);
    join_lines(&order->pass, message->claims);
}

void order_pass_leave(struct order_pass *pass, struct order_message *message)
{
    leave_lines(pass, message->claims);
    kv_free(message->claims);
    message->claims = NULL;
}

void order_pass_init(struct order_pass *pass)
{
    *pass = (struct order_pass){0};
    TAILQ_INIT(&pass->blockers);
}

void order_pass_close(struct order_pass *pass)
{
    KV_ASSERT(pass->lines == NULL && pass->rbh_root == NULL && TAILQ_EMPTY(&pass->blockers));
    kv_buffer_close(&pass->keys);
}

#pragma GCC diagnostic pop
