/* SPDX-License-Identifier: Apache-2.0 */
/* streams: IDs and entries, for the files with commands on streams. Pure; one thread at a time. A
 * function that reads a stream may leave (pager.h). */
#ifndef CLIENT_GATE_REDIS_STREAMS_H
#define CLIENT_GATE_REDIS_STREAMS_H

#include "client/gate/redis/commands/call.h"

#define STREAM_ID_BYTES   16
#define STREAM_ID_MIN     ((stream_id){0, 0})
#define STREAM_ID_MAX     ((stream_id){UINT64_MAX, UINT64_MAX})

#define STREAM_INVALID_ID "ERR Invalid stream ID specified as stream command argument"

typedef struct redis_stream_id stream_id;

int stream_id_compare(stream_id a, stream_id b);

/* Go to the next or the previous ID. False: there is none. */
bool stream_id_step(stream_id *id, bool up);

/* The bytes of IDs sort as the IDs do. */
kv_slice stream_id_bytes(stream_id id, uint8_t room[STREAM_ID_BYTES]);
stream_id stream_id_of(kv_slice bytes);

/* Parse MS or MS-SEQUENCE, with a NUL after it. With ret_open, also MS-*. */
bool stream_id_parse(kv_slice word, uint64_t missing, bool *ret_open, stream_id *ret);

stream_id stream_id_at_rank(struct redis_collection *stream, size_t at);

/* The number of entries below an ID, or with `through` not above it. */
size_t stream_rank(struct redis_collection *stream, stream_id id, bool through);

/* False: no entry has this ID. */
bool stream_find(struct redis_collection *stream, stream_id id, size_t *ret_at);

void stream_reply_id(struct redis_reply *reply, stream_id id);
void stream_reply_entry(struct redis_reply *reply, struct redis_collection *stream, size_t at);

/* Return whether a reply has room for the entry, and for so many more bytes. */
bool stream_entry_fits(const struct redis_reply *reply, struct redis_collection *stream, size_t at,
                       size_t more);

/* The first entries between two ranks, or the last ones backwards; `most` 0: all. */
void stream_reply_entries(struct redis_reply *reply, struct redis_collection *stream, size_t low,
                          size_t high, size_t most, bool reversed);

/* ---- Word i of a call. False or NULL: the call has its error. ---- */

bool stream_id_at(struct redis_call *call, uint32_t i, stream_id *ret);

/* The inclusive form of a range's bound, which may also be -, + or (ID. */
bool stream_bound_at(struct redis_call *call, uint32_t i, bool high, stream_id *ret);

struct redis_collection *stream_existing(struct redis_call *call, uint32_t i);

/* ---- Commands ---- */

enum { STREAM_ALONE, STREAM_IN_GROUP }; /* the variants of XREAD and XREADGROUP */

void stream_run_xread(struct redis_call *call);
void stream_run_xinfo(struct redis_call *call);

#endif
