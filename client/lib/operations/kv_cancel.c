/* SPDX-License-Identifier: Apache-2.0 */
/* kv_cancel: ends an operation early, as its deadline would. The call is only marked at first,
 * because callbacks run nowhere but in an iteration. */
#include "client/core/client_closing.h"
#include "client/lib/kv_internal.h"

static const char why[] = "the program has cancelled the operation";

kv_status kv_cancel(kv_client *client, kv_done done, void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held ||
        !kv_require(client, done != NULL, "kv_cancel needs the operation's callback")) {
        return KV_INVALID;
    }
    bool has_found = false;
    for (struct kv_call *call = client->calls; call != NULL; call = call->older) {
        if (call->flying && ((call->done == done && call->context == context) ||
                             kv_locks_call_is_for(call, done, context))) {
            call->is_cancelled = true;
            client->has_cancelled = true;
            has_found = true;
        }
    }
    return kv_require(client, has_found, "no operation with this callback and context is in flight")
               ? KV_OK
               : KV_NOT_FOUND;
}

/* A member cannot leave its bundle, and an unlock must keep its place in the order. Such a call
 * stays in flight without a callback. */
static void leave_in_flight(kv_client *client, struct kv_call *call)
{
    const kv_done done = call->done;
    call->done = NULL;
    kv_set_error(client, "%s", why);
    kv_tell_caller(client, done, call->context, call->writes ? KV_IN_DOUBT : KV_INTERRUPTED, NULL);
}

void kv_cancel_turn(kv_client *client)
{
    client->has_cancelled = false;
    for (struct kv_call *call = client->calls; call != NULL && !client->spent; call = call->older) {
        if (call->flying && call->is_cancelled && call->done != NULL &&
            (kv_sequence_holds_unlock(call) || !client_cancel(client->core, call, why))) {
            leave_in_flight(client, call);
        }
    }
    kv_carry_out(client);
    kv_tell_time(client, kv_now());
}
