/* SPDX-License-Identifier: Apache-2.0 */
/* The idle timeout of Redis connections, with a fake clock and fake connections. */
#include "client/gate/access/address.h"
#include "client/gate/redis/server/closing.h"
#include "client/gate/redis/server/server_internal.h"
#include "tests/support/cases.h"

/* A fake ignores most of its arguments. NOLINTBEGIN(misc-unused-parameters) */
#pragma GCC diagnostic ignored "-Wunused-parameter"

#define NOW_S 100

ev_tstamp ev_now(struct ev_loop *loop)
{
    return NOW_S;
}

void server_connection_drop(struct server_connection *connection)
{
    connection->stream.socket = -1;
}

/* Only CLIENT KILL calls these. */

void gate_address_of(int socket, bool peer, char ret[GATE_ADDRESS_BYTES])
{
    ret[0] = '\0';
}

kv_status gate_account_find_user(struct gate_account *account, kv_slice name)
{
    return KV_OK;
}

bool server_admit_admin(struct redis_call *call, const char *command)
{
    return false;
}

void server_session_end_input(struct server_connection *connection) {}

const char *server_user_of(const struct server_connection *connection)
{
    return "";
}

/* NOLINTEND(misc-unused-parameters) */

static bool is_closed(struct server_connection *connection)
{
    static struct gate gate = {.idle_timeout_ms = 1000};
    static struct server server;
    server = (struct server){.gate = &gate};
    LIST_INSERT_HEAD(&server.connections, connection, in_server);
    server_closing_iterate(&server);
    return connection->stream.socket < 0;
}

CASE(a_connection_that_waits_for_the_gateway_is_not_idle)
{
    static struct gate_task task;
    static struct server_tenant tenant;
    static struct server_connection spared[] = {
        {.active_at = NOW_S},   {.subscription_count = 1}, {.task_count = 1}, {.held = &task},
        {.paused_in = &tenant}, {.touched = true},         {.output.size = 1}};
    static struct server_connection idle;
    (void)state;
    for (size_t i = 0; i < sizeof spared / sizeof spared[0]; i++) {
        assert_false(is_closed(&spared[i]));
    }
    assert_true(is_closed(&idle));
}

CASES_MAIN(NULL, NULL)
