/* SPDX-License-Identifier: Apache-2.0 */
/* api_calls: the messages of a service that runs on threads. [docs/internals/protocol/calls.md,
 * G1-G3]
 *
 * Delivered messages stand open until the leader's CLOSE makes a batch of them. Batches run one
 * after the other, off the node's thread; between two of them the state rests, and may be read.
 * It may be saved too, unless a call waits: a thread's stack cannot be saved.
 *
 * Threads.  The node's. */
#ifndef MULTICAST_API_API_CALLS_H
#define MULTICAST_API_API_CALLS_H

#include "multicast/base/little_endian.h"
#include "multicast/multicast.h"
#include "multicast/node/node.h"

struct api_calls;

/* The message borrows its body from the entry. */
static inline multicast_message api_message_of(const struct wire_entry *entry,
                                               kv_timestamp timestamp, uint64_t position)
{
    return (multicast_message){.clock = timestamp.clock.value,
                               .clock_group = timestamp.group.value,
                               .position = position,
                               .destinations = entry->destinations.bits,
                               .body = {entry->body, entry->body_size}};
}

/* These callbacks notify the replica. They are called while no batch uses the state. */
struct api_calls_owner {
    void *member;
    void (*answer)(void *member, const struct node_port *port, const struct wire_entry *entry,
                   kv_timestamp timestamp, kv_slice body);
    void (*read)(void *member, const struct node_port *port, uint64_t token, kv_slice body);
    void (*worked)(void *member, uint64_t took_ns);
};

/* *service is borrowed. It may be replaced between api_calls_clear and api_calls_load. */
struct api_calls *api_calls_new(kv_group_id group, const multicast_service *service,
                                multicast_run run, struct api_calls_owner owner);
/* Waits for the batch that runs, and refuses what calls still wait for. */
void api_calls_destroy(struct api_calls **calls);

/* Decide on a message that has no answer yet. Returns RUNNING, BUSY, or ADMIT, in which case a
 * CLOSE follows the message in this iteration. */
enum node_admission api_calls_admit(struct api_calls *calls, kv_message_id id);
/* A client's message is delivered; a CLOSE is. */
void api_calls_open(struct api_calls *calls, struct wire_entry *entry, kv_timestamp timestamp,
                    uint64_t position);
void api_calls_close(struct api_calls *calls, const struct node_port *port, kv_slice body);

/* The slots of these names (node.h). A read waits for the batches that are closed. */
void api_calls_read(struct api_calls *calls, const struct node_port *port, uint64_t token,
                    kv_slice body);
void api_calls_drop_read(struct api_calls *calls, uint64_t token);
void api_calls_tick(struct api_calls *calls, const struct node_port *port);
kv_instant api_calls_deadline(const struct api_calls *calls);

/* Return NULL if the state can be saved now, or else why not. In that case, the next batch that
 * leaves no call waiting is followed by a pause of one iteration. */
const char *api_calls_seek_rest(struct api_calls *calls);

/* Append the calls that have not begun, and their batches. The state must be at such a rest. */
void api_calls_save(const struct api_calls *calls, struct kv_buffer *ret);

/* End and forget all calls, as api_calls_destroy does. Reads stay, and see what is loaded next. */
void api_calls_clear(struct api_calls *calls);

/* Take saved calls, which begin with the next tick. A malformed input fails the reader. */
void api_calls_load(struct api_calls *calls, struct kv_le_reader *reader);

/* Batches that are closed and not over. 0: the state rests. */
uint32_t api_calls_unfinished(const struct api_calls *calls);

#endif
