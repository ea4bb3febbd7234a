/* SPDX-License-Identifier: Apache-2.0 */
/* order_messages: the messages that a member knows, by id, and the undelivered ones of the committed prefix, by key.
 *
 *   APPENDED -> COMMITTED -> DELIVERED -> (forgotten)          CMD: final from the start, forgotten when delivered
 *                    FINAL may come at any time once COMMITTED (rule 19) or by a RESOLVE entry (rule 20)
 *
 *   APPENDED            in the log, not committed; truncation removes it            [order_log.c]
 *   -> committed        the prefix holds it; it is a candidate with key lts          [order_log.c]
 *   -> final            every group's fact is known, or a RESOLVE told: key gts      [order_facts.c]
 *   -> delivered        smallest key, final, clock <= F                              [order_deliver.c]
 *   -> forgotten        delivered, RESOLVE committed, every group reported DONE      [order_facts.c]
 *
 * An OFFER keeps the key lts until a committed entry places it.                      [order_offer.c] */
#ifndef KV_ORDER_MESSAGES_H
#define KV_ORDER_MESSAGES_H

#include "multicast/wire/entry.h"

/* What is known of another destination's proposal. */
struct order_fact {
    kv_group_id group;
    bool fixed;
    bool done;        /* that group has committed its RESOLVE (rule 34) */
    kv_timestamp lts; /* fixed: its committed proposal */
    kv_clock soft;    /* what its last SOFT said; no fact */
    kv_term ack_term; /* fast path: the highest term heard of (rule 18) */
    kv_index ack_index;
    kv_timestamp ack_lts;
    uint16_t acks; /* members of that group, by the rank of their ids in this configuration: */
    uint64_t ack_digest;
};

enum order_offer_phase {
    ORDER_OFFER_NONE, /* the message is a CMD or a PROPOSE */
    ORDER_OFFER_OPEN,
    ORDER_OFFER_PLACED,
    ORDER_OFFER_VETOED
};

struct order_offer {
    enum order_offer_phase phase;
    bool unwanted;    /* this replica has vetoed it for its application */
    kv_index placing; /* of its uncommitted PLACE or VETO; 0: none */
    kv_instant since; /* when this replica, as leader, began to wait for facts; 0: it never did */
};

struct order_message {
    kv_message_id id;
    struct wire_entry *entry; /* CMD or PROPOSE; its body is dropped with it */
    bool committed;
    bool has_final;
    kv_timestamp final;
    kv_index resolve; /* of its RESOLVE in the log, committed or not; 0: none */
    bool resolve_committed;
    bool delivered;
    bool is_candidate;
    kv_timestamp key;    /* while a candidate */
    uint32_t fact_count; /* other destinations; 0 for a CMD */
    struct order_fact *facts;
    bool gathers;           /* its RESOLVE waits for the votes of other groups (rule 44) */
    kv_group_set voters;    /* whose votes have been gathered */
    struct kv_buffer votes; /* those votes, as the body of a VOTES entry */
    kv_group_set settles;   /* the groups whose votes are in its RESOLVE (rules 41, 44) */
    kv_group_set settled;   /* groups that have said so of this group's */
    bool tentative;         /* it has been given as one */
    kv_instant proposed_at; /* by this member; 0: by another */
    kv_instant retry_at;
    uint32_t retries;
    uint32_t body_rounds; /* in which a bulky body was due (rule 51) */
    kv_instant body_at;   /* when it is due next; 0: this member has sent no SOFT yet */
    struct order_offer offer;
    struct order_claims *claims; /* of a candidate that order_pass.c has looked at; else NULL */
    struct order_message *later,
        *earlier; /* undelivered ones of the committed prefix, in the order of the log */
    struct order_message *next, *previous; /* all PROPOSEs, oldest first: what timers walk over */
    struct order_link {                    /* red-black tree of candidates */
        struct order_message *rbe_left, *rbe_right, *rbe_parent;
        int rbe_color;
    } link;
    struct order_message_hash *hash;
};

struct order_messages {
    struct order_message_hash *by_id;
    struct order_message *first, *last; /* PROPOSEs */
    uint32_t count;
    struct order_message *free; /* recycled CMDs, linked by next */
};

/* A new message for an entry; keeps a reference. `self` is left out of its facts. The id must be unknown (O2), unless it
 * has no session: then any of several may be found. */
struct order_message *order_messages_add(struct order_messages *messages, struct wire_entry *entry,
                                         kv_group_id self);
struct order_message *order_messages_find(const struct order_messages *messages, kv_message_id id);
void order_messages_remove(struct order_messages *messages, struct order_message *message);
void order_messages_close(struct order_messages *messages);

struct order_fact *order_message_fact(struct order_message *message, kv_group_id group);
bool order_message_all_done(const struct order_message *message);
static inline bool order_message_is_command(const struct order_message *message)
{
    return message->entry->kind == WIRE_ENTRY_CMD;
}

/* Whether a candidate's sort key is the timestamp that it will be delivered with (O9). */
static inline bool order_message_is_ready(const struct order_message *message)
{
    return message->offer.phase == ORDER_OFFER_NONE ? message->has_final
                                                    : message->offer.phase != ORDER_OFFER_OPEN;
}

struct order_candidates {
    struct order_message *rbh_root;
    struct order_message *first;             /* by key */
    struct order_message *earliest, *latest; /* by index */
    uint32_t count;
    uint32_t offers; /* among them */
};

/* The sort order of two candidates: <0, 0, >0 like memcmp. */
int order_message_compare(const struct order_message *a, const struct order_message *b);

/* Candidates come in the order of the log. */
void order_candidates_insert(struct order_candidates *candidates, struct order_message *message,
                             kv_timestamp key);
/* A candidate's final timestamp became known. */
void order_candidates_rekey(struct order_candidates *candidates, struct order_message *message,
                            kv_timestamp key);
void order_candidates_remove(struct order_candidates *candidates, struct order_message *message);

static inline struct order_message *
order_candidates_first(const struct order_candidates *candidates)
{
    return candidates->first;
}

struct order_message *order_candidates_next(struct order_message *message); /* by key; NULL: none */

/* Whether an entry must not be added, because its message is there already. A CMD without a session
 * is added as often as it is in the log: nobody knows whether such an id was delivered, so the
 * outcome must not depend on whether an earlier copy is still waiting. */
static inline bool order_messages_is_duplicate(const struct order_messages *messages,
                                               const struct wire_entry *entry)
{
    const bool repeatable = entry->kind == WIRE_ENTRY_CMD && kv_session_is_none(entry->id.session);
    return !repeatable && order_messages_find(messages, entry->id) != NULL;
}

#endif
