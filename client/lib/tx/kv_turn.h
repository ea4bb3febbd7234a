/* SPDX-License-Identifier: Apache-2.0 */
/* kv_turn: takes and ends the turn of a transaction that has had conflicts. For the programs of
 * this tree; no part of libkv's interface. [docs/internals/protocol/turns.md]
 *
 * A turn is only a hint, so nothing here fails: without a turn, a transaction runs as it always
 * may. Taking and ending block, and leave the client's error as it was, unless they are
 * submitted. */
#ifndef CLIENT_LIB_TX_KV_TURN_H
#define CLIENT_LIB_TX_KV_TURN_H

#include "client/lib/kv.h"
#include "partition/command/turn.h"

/* [TU10] From this many conflicts on, all leaders hold writers; and from the second number on, they
 * hold those of whole tags. */
#define KV_TURN_EVERYWHERE_AFTER 4
#define KV_TURN_TAGS_AFTER       6

/* Zero is no turn. */
struct kv_turn_grant {
    uint64_t id;
    kv_group_set groups; /* whose leaders may know it */
    bool has_waited;     /* behind other transactions */
};

/* A client has one of these. Zero-initialise it, and close `uses`. */
struct kv_turn_state {
    uint64_t named; /* by its requests, as in wire_request */
    /* [TU11] The last transaction has waited for its turn. These say what it was and used. */
    uint64_t first_read, until_us, attempt_us;
    struct kv_buffer uses;
};

struct kv_turn_wish {
    kv_slice uses; /* made by wire_turn_add_use, and of any length */
    uint32_t conflicts;
    uint64_t attempt_us; /* the time of the last attempt, without its commit */
    uint64_t until_us;
    bool (*is_wanted)(void *context); /* asked while it waits; may be NULL */
    void *context;
};

/* Wait for a turn. The result is zero if there is none to be had in time, or if an attempt would
 * outlast it. */
struct kv_turn_grant kv_turn_take(kv_client *client, const struct kv_turn_wish *wish);

/* As kv_turn_take, but `done` gets the result, perhaps at once. The turn covers no whole tags, and
 * the wish has no `is_wanted`. It may wait for as long as an operation. */
typedef void kv_turn_done(void *context, struct kv_turn_grant turn);
void kv_turn_submit_take(kv_client *client, const struct kv_turn_wish *wish, kv_turn_done *done,
                         void *context);

/* End a turn, if it is one, without waiting for an answer, and set it to zero. */
void kv_turn_submit_end(kv_client *client, struct kv_turn_grant *turn);

/* Let the client's requests name this turn from now on, as in wire_request; 0: none. */
void kv_turn_name(kv_client *client, uint64_t turn);

/* End a turn, if it is one, and set it to zero. The client's requests then name none. */
void kv_turn_end(kv_client *client, struct kv_turn_grant *turn);

#endif
