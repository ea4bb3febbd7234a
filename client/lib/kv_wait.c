/* SPDX-License-Identifier: Apache-2.0 */
/* kv_wait: see the header. */
#include "client/lib/kv_wait.h"

#include <sys/param.h>

#include "client/core/client_closing.h"
#include "client/lib/kv_internal.h"

/* A signal ends a sleep at once. This bound is for one that comes just before the sleep, or goes to
 * another thread. */
#define INTERRUPT_LOOK_US 1000000

void kv_begin_call(kv_client *client)
{
    client->refused = false;
    /* A callback that submits must not hide the interrupt from the callbacks after it. */
    client->interrupted = client->interrupted && client->in_callback;
}

void kv_refuse_call(kv_client *client, const char *error)
{
    kv_begin_call(client);
    kv_set_error(client, "%s", error);
}

bool kv_require_prefix(kv_client *client, kv_bytes prefix)
{
    if (prefix.size > KV_KEY_BYTES_MAX) {
        kv_begin_call(client);
        kv_set_error(client, "the prefix has %zu bytes, at most %d are allowed", prefix.size,
                     KV_KEY_BYTES_MAX);
        return false;
    }
    return kv_require(client, kv_fits_key(prefix), "the prefix has a size, but its data is NULL");
}

bool kv_may_block(kv_client *client)
{
    return kv_require(client, !client->in_callback,
                      "a callback must not call a function that blocks or runs the client; use a "
                      "form of kv_submit, or call it after kv_client_run has returned");
}

int kv_ms_until(uint64_t until_us)
{
    const uint64_t now_us = kv_now_us();
    if (until_us == UINT64_MAX) {
        return -1;
    }
    return until_us > now_us ? (int)MIN((until_us - now_us + 999) / 1000, INT_MAX) : 0;
}

bool kv_is_interrupted(const kv_client *client)
{
    return client->is_interrupted != NULL && client->is_interrupted(client->interrupt_context);
}

bool kv_is_cut_short(const kv_client *client)
{
    return client->spent || client->refused || client->interrupted;
}

bool kv_may_wait(const kv_client *client, uint64_t until_us)
{
    return !kv_is_cut_short(client) && kv_now_us() < until_us;
}

static void interrupt_work(kv_client *client, void *unused)
{
    (void)unused;
    kv_begin_call(client);
    kv_set_error(client, "interrupted");
    client->interrupted = true;
    kv_send_bundles(client, /* all */ true);
    client_expire(client->core);
    kv_feed(client, &(struct client_event){.kind = CLIENT_EVENT_TIME, .now = kv_now()});
    kv_flush(client); /* The withdrawal of a lock request must not wait for the next call. */
}

bool kv_take_interrupt(kv_client *client)
{
    return kv_is_interrupted(client) && kv_try(client, interrupt_work, NULL);
}

static void sleep_work(kv_client *client, void *context)
{
    const struct kv_wait *wait = context;
    const uint64_t until_us = wait->has_wake ? wait->wake_us : wait->until_us;
    const uint64_t wake_us = kv_instant_min(kv_turn_due(client), (kv_instant){until_us}).us;
    const uint64_t now_us = kv_now_us();
    const uint64_t most_us = client->is_interrupted == NULL ? UINT64_MAX : INTERRUPT_LOOK_US;
    if (wake_us > now_us) {
        net_client_wait(client->net, MIN(wake_us - now_us, most_us));
    }
}

bool kv_wait(kv_client *client, uint64_t until_us, kv_wait_condition *condition, void *context)
{
    struct kv_wait wait = {.context = context, .until_us = until_us};
    while (!condition(client, &wait)) {
        if (!kv_may_wait(client, wait.until_us)) {
            return false;
        }
        if (kv_take_interrupt(client)) {
            return false;
        }
        (void)kv_try(client, sleep_work, &wait); /* The iteration deals with a spent client. */
        if (!wait.makes_turns) {
            kv_turn(client);
        }
    }
    return true;
}

bool kv_wait_flag(kv_client *client, struct kv_wait *wait)
{
    (void)client;
    return *(const bool *)wait->context;
}

static bool is_pause_over(kv_client *client, struct kv_wait *wait)
{
    wait->has_wake = true;
    wait->wake_us = *(const uint64_t *)wait->context;
    return !kv_may_wait(client, wait->wake_us);
}

void kv_run_until(kv_client *client, uint64_t us, uint64_t until_us)
{
    (void)kv_wait(client, until_us, is_pause_over, &(uint64_t){kv_now_us() + us});
}

void kv_run_for(kv_client *client, uint64_t us)
{
    (void)kv_wait(client, kv_now_us() + us, kv_wait_flag, &(bool){false});
}
