/* SPDX-License-Identifier: Apache-2.0 */
/* gateway_role ENDPOINT USER PASSWORD: with a gateway's identity in $KV_IDENTITY, it sends what
 * kvgate never would. USER may write the key "own/k". The program prints each rule that holds. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/admin/kv_users.h"
#include "client/lib/kv_internal.h"

#define TEXT(text) kv_bytes_of(text, sizeof(text) - 1)
#define RECEIPT    TEXT(WIRE_GATE_PREFIX "Iann\0receipt")
#define CLAIM      "{\"until\":1,\"nonce\":\"00\"}"

#define GUESSES    200

static const char *endpoint;

static void require(bool holds, const char *rule)
{
    printf("%s: %s\n", holds ? "holds" : "BROKEN", rule);
    if (!holds) {
        exit(1);
    }
}

static kv_client *open_client(void)
{
    kv_client *client = NULL;
    if (kv_client_open(endpoint, NULL, &client) != KV_OK) {
        exit(2);
    }
    return client;
}

/* Claim a login that kv_client_login has not made. */
static kv_status put_as(const struct wire_user *user, const kv_client *proven)
{
    kv_client *client = open_client();
    memcpy(client->keys.login, user->name.data, user->name.size);
    client->keys.generation = user->generation;
    if (proven != NULL) {
        client->keys.proven_user = proven->keys.proven_user;
        client->keys.proof = proven->keys.proof;
    }
    client->timeout_ms = proven != NULL ? 1000 : client->timeout_ms;
    const kv_status status = kv_put(client, TEXT("own/k"), TEXT("forged"));
    kv_client_close(&client);
    return status;
}

static kv_status settle(kv_client *client, kv_step_code guard, const char *value, kv_step_code code)
{
    const kv_step guards[] = {kv_step_of(guard, RECEIPT, kv_bytes_of(value, strlen(value)))};
    const kv_step steps[] = {{.code = code, .key = RECEIPT}};
    const kv_op op = {
        .code = KV_OP_TXN, .guards = guards, .guard_count = 1, .steps = steps, .step_count = 1};
    return kv_execute(client, &op, NULL);
}

struct verdicts {
    struct kv_listener listener;
    uint32_t wrong, all;
    bool is_complete;
};

static void count_verdict(struct kv_listener *listener, uint32_t slot,
                          const struct wire_message *message)
{
    (void)slot;
    struct verdicts *verdicts = (struct verdicts *)listener;
    verdicts->wrong += message->as.access_reply.version == WIRE_PROOF_WRONG;
    verdicts->is_complete = ++verdicts->all == GUESSES;
}

/* [GY2] A node limits wrong proofs as a gateway does. */
static bool are_guesses_limited(kv_client *client, uint32_t number)
{
    struct verdicts verdicts = {.listener = {count_verdict}};
    const uint64_t began_us = kv_now_us();
    client->keys.proven_user = number;
    const struct wire_message guess = kv_keys_proof_message(&client->keys);
    client->listener = &verdicts.listener;
    for (uint32_t i = 0; i < GUESSES; i++) {
        (void)kv_ask(client, (kv_node_id){1}, &guess);
    }
    kv_turn(client);
    (void)kv_wait(client, began_us + 60000000, kv_wait_flag, &verdicts.is_complete);
    client->listener = NULL;
    return verdicts.is_complete && verdicts.wrong > 0 &&
           verdicts.wrong <= 10 + (kv_now_us() - began_us) / 100000 + 1;
}

int main(int count, char **words)
{
    if (count != 4) {
        return 2;
    }
    endpoint = words[1];
    kv_client *client = open_client(), *proven = open_client();
    struct wire_users users = {0};
    require(kv_users_fetch(client, &users) == KV_OK, "it gets the users");
    const uint32_t number = wire_users_find(&users, kv_slice_of_text(words[2]));
    const struct wire_user *user = wire_users_at(&users, number), *admin = wire_users_at(&users, 1);
    require(user->hash.size > 0 && user->hash.data[user->hash.size - 1] == '$',
            "a hash ends after its salt");
    require(kv_client_login(client, words[2], NULL) == KV_REFUSED &&
                kv_client_login(client, words[2], "wrong") == KV_REFUSED &&
                kv_client_login(client, "admin", "") == KV_REFUSED,
            "a login needs the password");
    require(put_as(user, NULL) == KV_REFUSED && put_as(admin, NULL) == KV_REFUSED,
            "the nodes want a proof");
    require(settle(client, KV_GUARD_EQ, CLAIM, KV_STEP_DELETE) == KV_OK &&
                settle(client, KV_GUARD_EQ, "{\"status\":0}", KV_STEP_DELETE) == KV_REFUSED &&
                settle(client, KV_GUARD_NE, CLAIM, KV_STEP_DELETE) == KV_REFUSED &&
                settle(client, KV_GUARD_EQ, CLAIM, KV_STEP_GET) == KV_REFUSED,
            "it settles only a claim that it names, and reads no receipt");
    require(are_guesses_limited(client, number), "a node takes ten guesses a second");
    require(kv_client_login(proven, words[2], words[3]) == KV_OK &&
                kv_put(proven, TEXT("own/k"), TEXT("proven")) == KV_OK &&
                kv_put(proven, TEXT("other"), TEXT("proven")) == KV_REFUSED,
            "the password then still gives the user's rights");
    require(put_as(admin, proven) != KV_OK, "one user's proof serves no other");
    wire_users_close(&users);
    kv_client_close(&proven);
    kv_client_close(&client);
    return 0;
}
