/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_trace: where the commands on one key pass in this node.
 *
 * Commands carry no flag for it, which would stand in logs. A command is known by its key where its
 * body is at hand, and by its id from there on. A trace ends by itself when nobody asks for it any
 * more. */
#include <inttypes.h>
#include <sodium.h>
#include <string.h>

#include "multicast/base/clock.h"
#include "oracle/kvd/monitor/monitor_internal.h"
#include "partition/command/bundle.h"

/* A trace follows at most this many commands. On a busy key, all commands in flight may come before
 * the one of interest. */
#define COMMANDS_MAX 512
#define EVENTS_MAX   4096

/* Longer than a command that is traced usually waits for its answer. */
#define PATIENCE_US 60000000

struct monitor_trace {
    struct net_route route;
    kv_instant until;
    uint8_t key[KV_KEY_BYTES_MAX];
    size_t key_size;
    uint32_t command_count, event_count, told;
    struct traced {
        kv_message_id id;
        enum wire_op op;
    } commands[COMMANDS_MAX];
    struct event {
        uint64_t time_us; /* Unix */
        const struct traced *command;
        enum node_station station;
        kv_group_id group;
        bool own; /* the command came on the tracing connection */
    } events[EVENTS_MAX];
};

static const char *const station_names[] = {
#define X(NAME, name) name,
    NODE_STATION_MAP(X)
#undef X
};

static bool is_of(const struct monitor_trace *trace, const struct net_route *route)
{
    return trace != NULL && route != NULL && trace->route.size == route->size &&
           memcmp(trace->route.bytes, route->bytes, route->size) == 0;
}

static bool names_key(const struct monitor_trace *trace, kv_slice body, struct wire_command *ret)
{
    if (body.size == 0 || memmem(body.data, body.size, trace->key, trace->key_size) == NULL ||
        wire_command_decode(body, ret) != STATUS_OK) {
        return false;
    }
    for (uint32_t i = 0; i < ret->key_count; i++) {
        if (kv_slice_equal(ret->keys[i], kv_slice_of(trace->key, trace->key_size))) {
            return true;
        }
    }
    return false;
}

static const struct traced *command_of(struct monitor *monitor, struct monitor_trace *trace,
                                       const struct node_passage *passage)
{
    for (uint32_t i = 0; i < trace->command_count; i++) {
        if (kv_message_id_equal(trace->commands[i].id, passage->id)) {
            return &trace->commands[i];
        }
    }
    if (trace->command_count == COMMANDS_MAX ||
        !names_key(trace, passage->body, &monitor->command)) {
        return NULL;
    }
    const struct wire_command *command = &monitor->command;
    const enum wire_op op =
        wire_command_is_bundle(command) ? wire_bundle_member_op(command->form) : command->op;
    trace->commands[trace->command_count] = (struct traced){passage->id, op};
    return &trace->commands[trace->command_count++];
}

void monitor_passed(struct node_observer *self, const struct node_passage *passage)
{
    struct monitor *monitor = (struct monitor *)self;
    for (uint32_t i = 0; i < MONITOR_TRACES_MAX; i++) {
        struct monitor_trace *trace = monitor->traces[i];
        const struct traced *command = trace == NULL || trace->event_count == EVENTS_MAX
                                           ? NULL
                                           : command_of(monitor, trace, passage);
        if (command != NULL) {
            trace->events[trace->event_count++] =
                (struct event){kv_unix_us(), command, passage->station, passage->group,
                               is_of(trace, passage->route)};
        }
    }
}

void monitor_traces_expire(struct monitor *monitor, kv_instant now)
{
    monitor->observer.traces = false;
    for (uint32_t i = 0; i < MONITOR_TRACES_MAX; i++) {
        if (monitor->traces[i] != NULL && kv_instant_reached(monitor->traces[i]->until, now)) {
            kv_free(monitor->traces[i]);
            monitor->traces[i] = NULL;
        }
        monitor->observer.traces = monitor->observer.traces || monitor->traces[i] != NULL;
    }
}

static struct monitor_trace *find(const struct monitor *monitor, const struct net_route *route)
{
    for (uint32_t i = 0; i < MONITOR_TRACES_MAX; i++) {
        if (is_of(monitor->traces[i], route)) {
            return monitor->traces[i];
        }
    }
    return NULL;
}

void monitor_untrace(struct monitor *monitor, const struct net_route *route)
{
    struct monitor_trace *trace = find(monitor, route);
    if (trace != NULL) {
        trace->until = monitor->now;
        monitor_traces_expire(monitor, monitor->now);
    }
}

/* NULL: all places are taken. */
static struct monitor_trace *begin(struct monitor *monitor, const struct net_route *route)
{
    monitor_untrace(monitor, route);
    for (uint32_t i = 0; i < MONITOR_TRACES_MAX; i++) {
        if (monitor->traces[i] == NULL) {
            monitor->traces[i] = kv_alloc_zero(1, sizeof(struct monitor_trace));
            monitor->traces[i]->route = *route;
            monitor->observer.traces = true;
            return monitor->traces[i];
        }
    }
    return NULL;
}

/* The id is without the attempt: all of them are one command. */
static json_t *event_json(const struct event *event)
{
    const kv_message_id id = event->command->id;
    return json_pack(
        "{sI so ss si ss sb}", "time_us", (json_int_t)event->time_us, "id",
        json_sprintf("%" PRIu64 ":%" PRIu64, id.session.registered.clock.value, id.sequence),
        "command", wire_op_name(event->command->op), "group", event->group.value, "event",
        station_names[event->station], "own", event->own);
}

json_t *monitor_trace(struct monitor *monitor, const struct net_route *route, const char *key_hex)
{
    const bool begins = key_hex[0] != '\0';
    struct monitor_trace *trace = begins ? begin(monitor, route) : find(monitor, route);
    if (trace == NULL) {
        return json_object();
    }
    if (begins && sodium_hex2bin(trace->key, sizeof trace->key, key_hex, strlen(key_hex), NULL,
                                 &trace->key_size, NULL) != 0) {
        monitor_untrace(monitor, route);
        return NULL;
    }
    trace->until = (kv_instant){kv_now_us() + PATIENCE_US};
    json_t *events = json_array();
    while (trace->told < trace->event_count) {
        json_array_append_new(events, event_json(&trace->events[trace->told++]));
    }
    return json_pack("{so}", "events", events);
}
