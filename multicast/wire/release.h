/* SPDX-License-Identifier: Apache-2.0 */
/* release: the id of a RELEASE, which a group orders for itself, and the one kind of it that both
 * the ordering layer and the engine execute at its delivery [execution.md, X15].
 *
 *     u8 WIRE_RELEASE_SESSIONS  (u64+u16 session  u64 floor) ...
 *
 * Each pair enters a new session, raises a session's sequence floor, or drops a session and raises
 * the eviction floor to it. All three only make a group refuse more, so no content of the entry can
 * make a command run twice. Pure. */
#ifndef KV_WIRE_RELEASE_H
#define KV_WIRE_RELEASE_H

#include "multicast/base/ids.h"
#include "multicast/base/little_endian.h"

/* No other message of a group itself has this bit in its sequence number and no session. */
#define WIRE_RELEASE_BIT (UINT64_C(1) << 63U)

static inline bool wire_is_release_id(kv_message_id id)
{
    return kv_message_id_is_own(id) && id.sequence >= WIRE_RELEASE_BIT &&
           kv_session_is_none(id.session);
}

/* The first byte of the body. engine_release.c has the lower numbers. */
#define WIRE_RELEASE_SESSIONS 7

/* These two floors enter a session, and drop it. */
#define WIRE_SESSION_ENTER 0
#define WIRE_SESSION_DROP  UINT64_MAX

struct wire_session_floor {
    kv_session_id session;
    uint64_t floor;
};

/* Return a reader for the pairs of a RELEASE. Other kinds have none. */
static inline struct kv_le_reader wire_release_pairs(kv_slice body)
{
    struct kv_le_reader reader = {body, false};
    reader.failed = kv_le_read_u8(&reader) != WIRE_RELEASE_SESSIONS;
    return reader;
}

/* Read the next pair, and return whether there was one. */
static inline bool wire_release_next(struct kv_le_reader *reader, struct wire_session_floor *ret)
{
    ret->session.registered = kv_le_read_timestamp(reader);
    ret->floor = kv_le_read_u64(reader);
    return !reader->failed;
}

static inline void wire_release_append(struct kv_buffer *body, struct wire_session_floor pair)
{
    kv_le_write_timestamp(body, pair.session.registered);
    kv_le_write_u64(body, pair.floor);
}

#endif
