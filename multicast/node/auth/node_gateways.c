/* SPDX-License-Identifier: Apache-2.0 */
/* node_gateways: decides for whom a user with the gateway role may act.
 *
 * GY1 A gateway acts as a user only on a connection on which it has proven that user's present
 *     password, or if an admin has made that user its anonymous one.
 * GY2 For each user, a node looks at no more wrong proofs of a gateway user than a gateway makes.
 *     So whoever has that identity guesses no faster at a node than a stranger does at a gateway.
 *
 * Tests. tests/gate/test_role.py, tests/system/gateway_role.c */
#include <stdio.h>

#include "multicast/net/net_note.h"
#include "multicast/net/password.h"
#include "multicast/node/auth/auth_internal.h"

static_assert(PASSWORD_PROOF_BYTES == WIRE_PROOF_BYTES, "a message carries a whole proof");

/* [GY2] One wrong proof in this time, after a first burst. */
#define WRONG_PROOF_US    100000
#define WRONG_PROOFS_FREE 10

/* This is odd, and spreads the gateway users evenly over the table of wrong proofs. */
#define SPREAD 633

/* A reply repeats this much of the proof, so that a late one is not taken for another's. */
#define ECHO_BYTES 16

/* A connection's note has the user's number in its low bits. Above them is the generation of the
 * proven password plus one, or 0 for the anonymous user. */
static uint64_t note_of_proof(uint32_t number, const struct wire_user *user)
{
    return (user->generation + 1) * WIRE_USER_NUMBERS + number;
}

static void answer(struct node *node, const struct net_route *route, enum wire_proof verdict,
                   kv_slice proof)
{
    proof.size = proof.size < ECHO_BYTES ? proof.size : ECHO_BYTES;
    node_outbox_answer(
        &node->outbox, route,
        &(struct wire_message){.kind = WIRE_MESSAGE_ACCESS_REPLY,
                               .as.access_reply = {WIRE_ACCESS_PROOF, verdict, proof}});
}

static enum wire_proof judge_proof(struct node *node, const struct net_route *route,
                                   const struct wire_access_request *request)
{
    struct node_auth *auth = node->auth;
    const uint32_t number = request->number < WIRE_USER_NUMBERS ? (uint32_t)request->number : 0;
    const struct wire_user *user = wire_users_at(&auth->users, number);
    uint64_t *note = net_server_note(node->net, route);
    /* Gateway users have different places for a user. The place of one pair may also be that of a
     * pair with another user, which matters only in a cluster with hundreds of users. */
    kv_instant *paid_until =
        &auth->wrong_proofs_until[(number + SPREAD * (uint32_t)route->user) % WIRE_USER_NUMBERS];
    if (user == NULL || note == NULL ||
        paid_until->us > node->now.us + (WRONG_PROOFS_FREE - 1) * WRONG_PROOF_US) {
        return WIRE_PROOF_LATER;
    }
    if (password_is_proven(user->hash, request->proof)) {
        *note = note_of_proof(number, user);
        return WIRE_PROOF_GOOD;
    }
    *paid_until =
        kv_instant_add(paid_until->us > node->now.us ? *paid_until : node->now, WRONG_PROOF_US);
    if (kv_instant_reached(auth->fresh_until, node->now)) {
        return WIRE_PROOF_LATER; /* The password may have changed unnoticed. */
    }
    char text[sizeof "wrong password for user ''" + WIRE_USER_NAME_BYTES_MAX];
    snprintf(text, sizeof text, "wrong password for user '%.*s'", (int)user->name.size,
             (const char *)user->name.data);
    net_server_refuse(node->net, route, text);
    return WIRE_PROOF_WRONG;
}

void node_gateways_on_proof(struct node *node, const struct net_route *route,
                            const struct wire_access_request *request)
{
    answer(node, route, judge_proof(node, route, request), request->proof);
}

static bool is_anonymous_of(const struct wire_user *gateway, const struct wire_user *user)
{
    return user != NULL && !user->is_gateway && kv_slice_equal(gateway->anonymous, user->name);
}

bool node_gateways_may_act(struct node *node, const struct net_route *route,
                           const struct wire_user *gateway)
{
    KV_ASSERT(gateway->is_gateway);
    const struct wire_user *user = wire_users_at(&node->auth->users, route->user);
    uint64_t *note = net_server_note(node->net, route);
    if (note == NULL || *note == note_of_proof(route->user, user)) {
        return note != NULL;
    }
    if (is_anonymous_of(gateway, user)) {
        *note = route->user;
        return true;
    }
    answer(node, route, WIRE_PROOF_MISSING, (kv_slice){0});
    return false;
}

bool node_gateways_has_lost_anonymous(struct node *node, const struct net_route *route,
                                      const struct wire_user *gateway)
{
    const uint64_t *note = net_server_note(node->net, route);
    return gateway->is_gateway && note != NULL && *note > 0 && *note < WIRE_USER_NUMBERS &&
           !is_anonymous_of(gateway, wire_users_at(&node->auth->users, (uint32_t)*note));
}
