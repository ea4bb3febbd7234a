/* SPDX-License-Identifier: Apache-2.0 */
/* application_host: answers a node's questions about the procedures that all its replicas share. */
#include "oracle/kvd/replica/application.h"

static bool host_is_equipped(void *context, const struct wire_wanted *wanted)
{
    return calls_host_has(context, &wanted->procedures);
}

static bool host_can_execute(void *context, const struct wire_entry *entry)
{
    return calls_host_can_run(context, wire_entry_body(entry));
}

static const char *host_why_unfit(void *context, kv_group_id group,
                                  const struct wire_wanted *wanted)
{
    return calls_host_is_unfit(context, group, &wanted->procedures)
               ? "this node cannot run its procedure calls"
               : NULL;
}

static void host_notes(void *context, uint16_t level, struct kv_buffer *ret)
{
    calls_host_notes(context, level, node_note, ret);
}

struct node_host application_host(struct calls_host *calls)
{
    return (struct node_host){host_is_equipped, host_can_execute, host_why_unfit, host_notes,
                              calls};
}
