/* SPDX-License-Identifier: Apache-2.0 */
/* api_checkpoints: the checkpoints of one replica of a service, as node_checkpoint_ops.
 *
 * Model.      The node's thread copies the whole state into memory, and the writer thread makes the
 *             copy durable as DIR/state/GROUP/checkpoint. A snapshot is the same bytes. The node
 *             offers each moment at which a copy could be made (NODE_EVENT_COPY), and this module
 *             chooses one. A copy is due when the node wants one. Bytes of log say little about the
 *             time of a replay, so it is also due when a restart would repeat a second of work. A
 *             threaded service that wants a copy pauses for one iteration after a batch.
 * Damage.     A scrub or a snapshot that finds the file damaged causes a new checkpoint. Damage at
 *             a start is an error, and suspends no replica.
 * Invariants. SV1 The file is replaced only by a whole and durable one, and by a snapshot only
 *                 after the service has loaded that.
 *             SV2 A copy holds the effect of every delivered message, or else the message itself.
 *                 No call has begun and not ended.
 *             SV3 A service loads only bytes whose checksum holds.
 *             SV4 A service that cannot load is not opened on a directory with a checkpoint.
 * Threads.    The node's, except for node_checkpoint_ops.run. */
#ifndef MULTICAST_API_API_CHECKPOINTS_H
#define MULTICAST_API_API_CHECKPOINTS_H

#include "multicast/node/node.h"

struct api_checkpoints_owner {
    void *member;
    /* Return NULL if the state can be saved now, or else why not. */
    const char *(*seek_rest)(void *member);
    /* Append the state. Return false if the service has failed to. */
    bool (*save)(void *member, struct kv_buffer *ret);
    /* Return NULL, or why the bytes cannot be used. `replaces` says that the state is not new. */
    const char *(*load)(void *member, kv_slice bytes, bool replaces);
    struct node_error *ret_refusal; /* This is set if a snapshot cannot be installed. */
};

extern const struct node_checkpoint_ops api_checkpoint_ops;

struct state *api_checkpoints_new(kv_group_id group, struct api_checkpoints_owner owner);
void api_checkpoints_destroy(struct state **state);

/* Note that the service has executed messages for this long. */
void api_checkpoints_count_work(struct state *state, uint64_t took_ns);

/* Handle NODE_EVENT_COPY. */
void api_checkpoints_on_copy(struct state *state, kv_instant now, struct node_moment *copy);

/* Return whether a node's directory has a checkpoint. Then *ret says why it needs the callbacks. */
bool api_checkpoints_exist(const char *directory, struct node_error *ret);

#endif
