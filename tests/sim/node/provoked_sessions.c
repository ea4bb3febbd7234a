/* SPDX-License-Identifier: Apache-2.0 */
/* provoked_sessions: a client's writes pass its slow write, keep the order of each key, and need
 * only a few sessions. [waiting.md, SK7] */
#include <inttypes.h>

#include "client/core/client_internal.h"
#include "client/lib/kv_internal.h"
#include "multicast/node/base/node_fetch.h"
#include "oracle/kvd/replica/fetcher.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/overload.h"
#include "tests/sim/node/provoked.h"

#define TIMEOUT_MS (HEAL_US / OS_MS)
#define ROUNDS     6

/* The window is small, so that few writes fill it. */
#define WINDOW 8
#define DEPTH  3
#define WRITES (2 * WINDOW)

/* One session is for the slow write, and one for the others. A resend can make another one slow. */
#define SESSIONS_MAX 3

static struct client *narrowed;

OS_WRAP(client_on_opened, void,
        (struct client * client, struct client_operation *operation,
         const struct wire_reply *reply),
        (client, operation, reply))
{
    client->window = client == narrowed ? WINDOW : client->window;
    __real_client_on_opened(client, operation, reply);
}

OS_WRAP(fetcher_is_due, bool, (struct fetcher * fetcher, kv_slice body), (fetcher, body))
{
    return __real_fetcher_is_due(fetcher, body) ||
           (narrowed != NULL && fetcher->machine.ops->fetch_key != NULL);
}

/* The key has just been written, so its pages are never missing by themselves. */
OS_WRAP(node_fetch_round, uint32_t,
        (const struct node_application *application, kv_slice body,
         struct kv_fetch_progress *progress, uint32_t pages_max),
        (application, body, progress, pages_max))
{
    const bool is_missing = narrowed != NULL && os_one_in(2);
    return is_missing ? 1 : __real_node_fetch_round(application, body, progress, pages_max);
}

static void on_increment(void *context, kv_status status, kv_result *result)
{
    int64_t *ret = context;
    if (status != KV_OK) {
        os_fail("sessions", "an increment ends with %s", kv_status_name(status));
    }
    *ret = kv_result_number(result);
}

static void await_all_but(kv_client *client, uint32_t left)
{
    while (kv_client_outstanding(client) > left) {
        (void)kv_client_run(client, -1);
    }
}

/* Return whether nothing was sent again, so that the order is promised. */
static bool pass_locked_key(kv_client *client, kv_client *other, const kv_bytes keys[2],
                            int64_t ret[WRITES])
{
    const kv_op lock = {KV_OP_LOCK, .keys = keys, .count = 1, .ttl_ms = TIMEOUT_MS};
    const kv_op slow = {KV_OP_INCR, .key = keys[0], .number = 0};
    const kv_op fast = {KV_OP_INCR, .key = keys[1], .number = 1};
    const uint64_t resends = provoked_redirects_of(client) + overload_overflows();
    kv_result *grant = NULL;
    provoked_expect_ok(other, kv_execute(other, &lock, &grant));
    provoked_expect_ok(client, kv_submit(client, &slow, NULL, NULL));
    for (uint32_t i = 0; i < WRITES; i++) {
        provoked_expect_ok(client, kv_submit(client, &fast, on_increment, &ret[i]));
        await_all_but(client, DEPTH);
        if (!TAILQ_EMPTY(&client->core->waiting_session) && client->core->opening == NULL) {
            os_fail("sessions", "a write waits for the window behind the write of a locked key");
        }
    }
    await_all_but(client, 1);
    const bool has_order = provoked_redirects_of(client) + overload_overflows() == resends;
    provoked_expect_ok(other, kv_unlock(other, kv_result_token(grant)));
    kv_result_free(grant);
    await_all_but(client, 0);
    return has_order;
}

void provoked_check_sessions(kv_client *other, kv_bytes slow, kv_bytes fast)
{
    const kv_bytes keys[] = {slow, fast};
    kv_client *client = clients_open(TIMEOUT_MS);
    (void)kv_client_keep_order(client, false); /* The nodes must not rely on that order. */
    provoked_expect_ok(client, kv_get(client, slow, NULL));
    provoked_expect_ok(client, kv_get(client, fast, NULL));
    narrowed = client->core;
    for (uint32_t count = 0; count < ROUNDS; count++) {
        int64_t round[WRITES] = {0};
        const bool has_order = pass_locked_key(client, other, keys, round);
        for (uint32_t i = 1; i < WRITES && has_order; i++) {
            if (round[i] != round[i - 1] + 1) {
                os_fail("sessions", "increment %u gives %" PRId64 " after %" PRId64, i, round[i],
                        round[i - 1]);
            }
        }
    }
    const struct client_counters counters = client_counters(client->core);
    if (counters.sessions_opened > SESSIONS_MAX) {
        os_fail("sessions", "one slow write at a time has taken %" PRIu64 " sessions",
                counters.sessions_opened);
    }
    if (counters.sessions_left >= ROUNDS) {
        os_count(COUNT_SPARE_SESSIONS);
    }
    narrowed = NULL;
    kv_client_close(&client);
}
