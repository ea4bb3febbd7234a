/* SPDX-License-Identifier: Apache-2.0 */
/* account: a stack of idle clients, so that the one with living connections is used again. */
#include "client/gate/account.h"

#include <pthread.h>

/* Each has connections and a session at the nodes; a burst beyond it pays for new ones. */
#define IDLE_CLIENTS_MAX 64

struct gate_account {
    const struct gate *gate;
    pthread_mutex_t mutex;
    kv_client *idle[IDLE_CLIENTS_MAX];
    uint32_t idle_count;
};

struct gate_account *gate_account_new(const struct gate *gate)
{
    struct gate_account *account = kv_alloc_zero(1, sizeof *account);
    account->gate = gate;
    pthread_mutex_init(&account->mutex, NULL);
    return account;
}

void gate_account_destroy(struct gate_account **account)
{
    if (*account == NULL) {
        return;
    }
    for (uint32_t i = 0; i < (*account)->idle_count; i++) {
        kv_client_close(&(*account)->idle[i]);
    }
    pthread_mutex_destroy(&(*account)->mutex);
    kv_free(*account);
    *account = NULL;
}

kv_status gate_account_take(struct gate_account *account, kv_client **ret)
{
    const struct gate *gate = account->gate;
    const kv_client_options options = {.struct_size = sizeof options,
                                       .timeout_ms = gate->timeout_ms,
                                       .cluster_name = gate->cluster};
    pthread_mutex_lock(&account->mutex);
    *ret = account->idle_count > 0 ? account->idle[--account->idle_count] : NULL;
    pthread_mutex_unlock(&account->mutex);
    if (*ret == NULL) {
        return kv_client_open(gate->endpoints, &options, ret);
    }
    (void)kv_client_run(*ret, 0); /* or it would send into connections that have ended meanwhile */
    return KV_OK;
}

void gate_account_give(struct gate_account *account, kv_client **client)
{
    pthread_mutex_lock(&account->mutex);
    if (*client != NULL && account->idle_count < IDLE_CLIENTS_MAX &&
        !kv_client_is_out_of_memory(*client)) {
        account->idle[account->idle_count++] = *client;
        *client = NULL;
    }
    pthread_mutex_unlock(&account->mutex);
    kv_client_close(client);
}
