/* SPDX-License-Identifier: Apache-2.0 */
/* client_consult: asks the oracle where keys are, before a command on several partitions is ordered
 * with a guess. Each of those partitions would log a wrong guess. Pure; for the client core's
 * files. [docs/internals/protocol/client.md, "Asking the oracle"]
 *
 * The commands wait in `waiting_session`, and so keep their order. They have not been sent, so none
 * of them is in doubt. The answer is only a hint.
 *
 * Invariant. client_invariants.c asserts it.
 *   C7 A client has at most one question, and commands wait only for one that is under way.
 *
 * The question is a stale WHERE, which any replica of the oracle answers. One question serves all
 * commands that wait, with up to QUESTION_KEYS_MAX keys.
 *
 * A client that learns nothing new must stop asking. So one command may ask after a session's
 * registration has said that some key is placed, and CREDIT_AFTER_NEWS commands after each new
 * location.
 *
 * Later ordered commands wait behind the one that asks, and are routed again in their order. The
 * client does not ask for a key of a command in flight, because the key's next command would then
 * overtake that one. For the same reason, it ignores the answer while a command is in flight to a
 * partition that its key is known to have left.
 *
 * The commands wait for at most HOLD_US and HOLD_ROUND_TRIPS round trips, and at most a quarter of
 * the time that any of them has left (HOLD_PART). Then they are routed with what the client knows.
 * A late answer is ignored. The next question waits for the end of that one, and for at least
 * REST_US.
 *
 * Tests. tests/unit/client/test_client_places.c, tests/unit/client/test_client_model.c, the
 * simulator */
#ifndef KV_CLIENT_CLIENT_CONSULT_H
#define KV_CLIENT_CLIENT_CONSULT_H

#include "client/core/client_operation.h"

struct client_consult {
    struct client_operation *question; /* NULL: none */
    kv_instant holds_until;            /* Commands wait for the answer until then; 0: none waits. */
    kv_instant rests_until;            /* No question is asked before then. */
    uint32_t credit;                   /* commands that may still ask */
    bool is_routing;                   /* The commands that have waited are being routed again. */
};

/* The oracle has placed keys, so the next command that guesses may ask. */
void client_consult_on_placed(struct client *client);

/* An answer has named a place that the client did not know. */
void client_consult_on_news(struct client *client);

/* Return whether the caller must leave the commands in `waiting_session`, at least one, alone. This
 * may ask a question, or send the commands that have waited for too long. */
bool client_consult_holds(struct client *client);

/* The answer to the question is in client->answer. */
void client_consult_on_answer(struct client *client);

/* The oracle has answered without places. */
void client_consult_on_refusal(struct client *client);

/* Release the question, if any, and let the commands go on with what the client knows. */
void client_consult_give_up(struct client *client);

#endif
