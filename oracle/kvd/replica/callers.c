/* SPDX-License-Identifier: Apache-2.0 */
/* callers: tells a leader's machine which of its waiting calls still have a caller
 * [calls_callers.h, Q14]. The node knows when and by which connection each request last came. */
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/calls/calls_callers.h"
#include "partition/engine/waits/engine_withdraw.h"

/* A client that waits resends its request every 2.5 s at most, to one replica after the other. */
#define CALLER_SILENT_US 10000000

/* The checks are this far apart for each call in the table. A few calls are thus checked before
 * every batch, and thousands take only a few percent of the node's thread. */
#define CHECK_US_PER_CALL 2

/* [Q17] Callers have this long to find a new leader, and their tags wait for them meanwhile. One
 * that takes longer may lose its place. */
#define FINDS_LEADER_US 3000000

struct check {
    const struct node_port *port;
    kv_instant leads_since;
};

/* A request from before this leadership is outdated. */
static enum calls_caller caller_of(const void *context, kv_message_id id)
{
    const struct check *check = context;
    const struct node_caller caller = node_port_caller(check->port, id);
    const uint64_t heard_us = MAX(caller.heard_at.us, check->leads_since.us);
    KV_ASSERT(check->port->leads);
    if (check->port->now.us >= heard_us + CALLER_SILENT_US) {
        return CALLS_CALLER_GONE;
    }
    if (caller.heard_at.us < check->leads_since.us) {
        return check->port->now.us < heard_us + FINDS_LEADER_US ? CALLS_CALLER_EXPECTED
                                                                : CALLS_CALLER_CUT_OFF;
    }
    return caller.has_given_up ? CALLS_CALLER_GONE
           : caller.is_cut_off ? CALLS_CALLER_CUT_OFF
                               : CALLS_CALLER_WAITS;
}

void application_check_callers(struct application *application, const struct node_port *port)
{
    struct application_callers *callers = &application->callers;
    if (!port->leads || application->partition.ops == NULL) {
        *callers = (struct application_callers){0};
        return;
    }
    if (callers->leads_since.us == 0) {
        callers->leads_since = port->now;
    }
    struct calls_table *table = kv_machine_calls(&application->partition);
    if (table->waiting > 0 && kv_instant_reached(callers->check_at, port->now)) {
        const struct check check = {port, callers->leads_since};
        callers->check_at = kv_instant_add(port->now, (uint64_t)CHECK_US_PER_CALL * table->count);
        calls_callers_mark(
            table, (struct calls_informant){caller_of, &check, port->now, callers->leads_since});
    }
}
