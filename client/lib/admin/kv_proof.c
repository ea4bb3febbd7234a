/* SPDX-License-Identifier: Apache-2.0 */
/* kv_proof: a gateway's login. It has no hashes, so it asks the nodes whether a password is right.
 * Later frames repeat the proof for each new connection (kv_keys.c). */
#include <sodium.h>
#include <sys/param.h>

#include "client/lib/admin/kv_users.h"
#include "client/lib/kv_internal.h"

/* The question is repeated this often, which is the pace at which nodes take wrong proofs. */
#define ASK_US 100000

struct proving {
    struct kv_listener listener;
    const struct kv_keys *keys;
    bool is_decided, is_good;
};

static void hear(struct kv_listener *listener, uint32_t slot, const struct wire_message *message)
{
    (void)slot;
    struct proving *proving = (struct proving *)listener;
    const uint64_t verdict = message->as.access_reply.version;
    if (kv_keys_answers_proof(proving->keys, message) && verdict <= WIRE_PROOF_WRONG) {
        proving->is_decided = true;
        proving->is_good |= verdict == WIRE_PROOF_GOOD;
    }
}

static void ask_all(kv_client *client)
{
    const struct wire_message question = kv_keys_proof_message(&client->keys);
    for (kv_node_id node = {1}; node.value <= KV_NODES_MAX; node.value++) {
        (void)kv_ask(client, node, &question);
    }
}

kv_status kv_prove_password(kv_client *client, const struct wire_users *users, uint32_t number,
                            const char *password)
{
    struct kv_keys *keys = &client->keys;
    const struct wire_user *user = wire_users_at(users, number);
    const kv_slice salt = user == NULL ? (kv_slice){0} : user->hash;
    struct proving proving = {.listener = {hear}, .keys = keys, .is_decided = salt.size == 0};
    /* An unknown name takes as long, so that names cannot be guessed by time. */
    if (!password_prove(salt, password, &keys->proof)) {
        kv_spend(client);
        return KV_CLOSED;
    }
    keys->proven_user = number;
    const uint64_t until_us = kv_now_us() + client->timeout_ms * 1000;
    client->listener = &proving.listener;
    while (!proving.is_decided && kv_may_wait(client, until_us)) {
        ask_all(client);
        kv_turn(client);
        (void)kv_wait(client, MIN(kv_now_us() + ASK_US, until_us), kv_wait_flag,
                      &proving.is_decided);
    }
    client->listener = NULL;
    if (proving.is_good) {
        return KV_OK;
    }
    keys->proven_user = 0;
    sodium_memzero(&keys->proof, sizeof keys->proof);
    if (proving.is_decided) {
        return KV_REFUSED;
    }
    kv_set_error(client, "no node has checked the password in time, because the nodes do not "
                         "answer or get too many wrong ones for this user; try again");
    return KV_UNAVAILABLE;
}
