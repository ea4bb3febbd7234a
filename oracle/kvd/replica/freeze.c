/* SPDX-License-Identifier: Apache-2.0 */
/* freeze: what a leader does about frozen prefixes before it orders a request.
 * [docs/internals/protocol/freeze.md, FZ2] The guarantee does not depend on this file.
 *
 * FZ8 TAGS, which enables hash tags [tags.md], fails while any tagged key is away from its tag's
 *     home, or locked. Busy clients could keep that so for ever. So a revision of the list may also
 *     *hold* tagged keys, for at most WIRE_HOLD_MS_MAX. During a hold, leaders queue the commands
 *     that may create or lock such a key, except those under a lock. Each replica times the hold by
 *     its own clock, so it ends even if kvctl dies. It also ends when tags are enabled. Safety does
 *     not depend on it. kvctl gives up once a lock has outlasted a hold (procedures_tags.c).
 *
 * Tests. tests/system/tags_live.sh */
#include <stdio.h>

#include "multicast/base/assert.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/command/frozen.h"

/* A client keeps about twice this much of a refusal's text. */
#define SHOWN_PREFIX_BYTES_MAX 64

static const char *const exceptions[] = {
    [WIRE_FREEZE_ALL] = "",
    [WIRE_FREEZE_BUT_DELETES] = " except for deletes",
    [WIRE_FREEZE_BUT_MIRROR] = " because it is a mirror's standby",
};

/* Return whether the prefix can be shown between quotes, in any protocol's error. */
static bool is_plain(uint8_t byte)
{
    return byte >= ' ' && byte <= '~' && byte != '\'' && byte != '\\';
}

static kv_slice explain(const struct wire_freeze *freeze, struct kv_buffer *room)
{
    char shown[SHOWN_PREFIX_BYTES_MAX + sizeof "\\xff..."] = "";
    char text[sizeof shown + 128];
    size_t size = 0;
    uint32_t i = 0;
    for (; i < freeze->size && size < SHOWN_PREFIX_BYTES_MAX; i++) {
        const uint8_t byte = freeze->bytes[i];
        size += (size_t)snprintf(shown + size, sizeof shown - size,
                                 is_plain(byte) ? "%c" : "\\x%02x", byte);
    }
    const int length =
        snprintf(text, sizeof text, "the prefix '%s%s' is frozen%s; see 'kvctl freeze'", shown,
                 i < freeze->size ? "..." : "", exceptions[freeze->kind]);
    KV_ASSERT(length > 0 && (size_t)length < sizeof text);
    kv_buffer_clear(room);
    kv_buffer_append(room, text, (size_t)length);
    return kv_buffer_slice(room);
}

bool application_is_frozen(struct application *application, kv_slice body, kv_slice *ret_why)
{
    if (wire_command_decode(body, &application->command) != STATUS_OK) {
        return false;
    }
    const struct wire_freeze *freeze =
        wire_command_find_freeze(&application->command, application->freezes);
    if (freeze != NULL) {
        *ret_why = explain(freeze, &application->remote);
    }
    return freeze != NULL;
}

static bool has_tags(const struct application *application)
{
    return application->partition.ops != NULL
               ? kv_machine_has_tags(&application->partition)
               : oracle_machine_directory(&application->oracle)->homes.tags;
}

void application_follow_hold(struct application *application, const struct node_port *port)
{
    struct application_hold *hold = &application->hold;
    const bool was_active = hold->until.us != 0;
    if (hold->revision != application->freezes->revision) {
        hold->revision = application->freezes->revision;
        hold->until = kv_instant_add(port->now, application->freezes->hold_ms * UINT64_C(1000));
    }
    if (hold->until.us != 0 &&
        (kv_instant_reached(hold->until, port->now) || has_tags(application))) {
        hold->until.us = 0;
    }
    if (was_active && hold->until.us == 0) {
        node_port_resume(port, (struct admit_wait){.reason = ADMIT_SNAPSHOT});
    }
}
