/* SPDX-License-Identifier: Apache-2.0 */
/* client_fork: a copy of a client lets go of all that it leaves to its original. */
#include "client/core/client_closing.h"
#include "client/core/client_internal.h"

/* The operation is never sent again. It is not completed here, because the caller may be in the
 * middle of a submission, in which no callback runs. */
static void leave_operation(struct client_operation *operation)
{
    operation->inherited = true;
    if (operation->role == CLIENT_ROLE_PART) {
        return; /* A part of a scan is never ordered. */
    }
    operation->changed = !operation->read_only;
    operation->wake = KV_INSTANT_NEVER;
    client_resolve_all(operation);
    if (operation->state == CLIENT_OPERATION_WAITING) {
        client_set_state(operation, CLIENT_OPERATION_SENT); /* This takes it off its list. */
    }
    if (operation->state == CLIENT_OPERATION_SENT) {
        client_set_state(operation, CLIENT_OPERATION_PAUSED);
    }
}

void client_leave_to_parent(struct client *client, uint64_t seed)
{
    /* Equal nonces would register the same session. */
    kv_prng_init(&client->prng, seed);
    for (uint32_t i = 0; i < client->pool_end; i++) {
        struct client_operation *operation = client->pool[i];
        operation->session = NULL;
        if (operation->state == CLIENT_OPERATION_FREE) {
            continue;
        }
        if (client_has_caller(operation)) {
            leave_operation(operation);
        } else {
            client_release(client, operation);
        }
    }
    while (!TAILQ_EMPTY(&client->sessions)) {
        client_session_free(client, TAILQ_FIRST(&client->sessions));
    }
    client->ending = 0;
    client_expire(client);
}
