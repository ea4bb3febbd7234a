/* SPDX-License-Identifier: Apache-2.0 */
/* lua_frame: what a node and one of its Lua processes say to each other. They take turns. A message
 * is its whole size as a uint32_t, and then frames in msgpack. Pure; slices borrow.
 *
 *     node:     PROGRAM TAG ROW... RUN...                   ROW...
 *     process:                           KEPT PUT... GET...       PUT... ANSWER KEPT... ANSWER
 *
 * The node may end a call at any turn. It then says nothing, and its next message begins another
 * call. The process may stop after any call, and is then sent the others again. */
#ifndef PARTITION_CALLS_LUA_LUA_FRAME_H
#define PARTITION_CALLS_LUA_LUA_FRAME_H

#include "multicast/base/limits.h"
#include "multicast/wire/reader.h"

/* kvd is a Lua process if this is its only argument. The number changes with the frames. */
#define LUA_PROCESS_OPTION "--lua-process=5"

/* One kv.get or kv.list returns at most this much, as any command does. */
#define LUA_REPLY_BYTES_MAX ((size_t)4 * 1024 * 1024)
/* A process sends its frames when they have this size. So its message has at most that, one value,
 * and the keys of one kv.get. */
#define LUA_BUFFERED_BYTES    ((size_t)256 * 1024)
#define LUA_REQUEST_BYTES_MAX ((size_t)2 * 1024 * 1024)
/* [LP21] A message has about this much of further calls, and as much of rows that no call has asked
 * for. A process keeps no larger value for later calls. */
#define LUA_AHEAD_BYTES      ((size_t)64 * 1024)
#define LUA_KEPT_VALUE_BYTES ((size_t)2048)
/* A try shows this much of what a call prints and writes, and this much of one value. */
#define LUA_SHOWN_BYTES_MAX   ((size_t)64 * 1024)
#define LUA_SHOWN_VALUE_BYTES ((size_t)4096)

/* A call's Lua values; and all the memory of a process, with its compiled programs and buffers. */
#define LUA_HEAP_BYTES    ((size_t)64 * 1024 * 1024)
#define LUA_PROCESS_BYTES (LUA_HEAP_BYTES + (size_t)24 * 1024 * 1024)

/* The comments give `first`, `second` and `number`. */
enum lua_kind {
    /* The node sends these. */
    LUA_FRAME_CHECK,   /* a program's name; the source */
    LUA_FRAME_PROGRAM, /* a name; the source, or nothing; version * WIRE_PROGRAMS_MAX + place */
    LUA_FRAME_TAG,     /* the tag; nothing; the call's time in ms */
    LUA_FRAME_CALLER,  /* the next call's user; nothing; 1 if the level is too low to know one */
    LUA_FRAME_RUN,     /* the function; the argument; a random seed */
    LUA_FRAME_TRY,     /* as RUN */
    LUA_FRAME_ROW,     /* a key, or a name in a listing; the value; whether it exists */

    /* The process sends these during a call. */
    LUA_FRAME_GET,          /* a key */
    LUA_FRAME_KEPT,         /* as ROW: the call has read a row that the process had */
    LUA_FRAME_PEEK,         /* a key that a later call may read */
    LUA_FRAME_ADD,          /* a key; nothing; the amount, as an int64_t */
    LUA_FRAME_TIME,         /* The call has read its time. */
    LUA_FRAME_PUT,          /* a key; the value; 0 removes the row */
    LUA_FRAME_PUT_EXPIRING, /* a key; the value; its TTL in ms, or 0 to keep the row's */
    LUA_FRAME_LIST,         /* the first name; the name after the last; the limit */
    LUA_FRAME_LIST_BACK,    /* as LIST */
    LUA_FRAME_TTL,          /* a key; the reply is a ROW with its milliseconds left, or -1 */
    LUA_FRAME_SIGNAL,       /* the signal; nothing; how many calls it wakes */
    LUA_FRAME_PRINT,        /* nothing; a line */
    LUA_FRAME_REACH,        /* nothing; the program's reach (needs.h), unless that is empty */
    LUA_FRAME_LEVEL,        /* only in a check: nothing; a feature; the level that it needs */

    /* Each of these ends a call or a check, and has its text in `second`. */
    LUA_FRAME_ANSWER,
    LUA_FRAME_REFUSE,
    LUA_FRAME_REFUSE_JSON,
    LUA_FRAME_WAIT,
    LUA_FRAME_ERROR,
    LUA_FRAME_UNKNOWN,   /* The program has no such function. */
    LUA_FRAME_LIMIT,     /* The process exits afterwards. No call follows this, or those below. */
    LUA_FRAME_NO_SOURCE, /* The call must begin again, with the source. */
    LUA_FRAME_UNABLE     /* The process cannot run any program, and exits. */
};

struct lua_frame {
    enum lua_kind kind;
    kv_slice first, second;
    uint64_t number;
    uint32_t line; /* the program's line that has caused it; 0: none */
};

/* Empty a buffer, and begin a message in it. Seal the message before it is sent. */
void lua_message_begin(struct kv_buffer *message);
void lua_message_add(struct kv_buffer *message, struct lua_frame frame);
void lua_message_seal(struct kv_buffer *message);

/* Return the size that the message will have, as far as these first bytes tell. 0: it is none, or
 * has more than `bytes_max`. */
size_t lua_message_size(kv_slice received, size_t bytes_max);
kv_slice lua_message_frames(const struct kv_buffer *message);

/* False: no frame is left, or the next is malformed, and then the reader's status says so. */
bool lua_frame_read(struct wire_reader *frames, struct lua_frame *ret);

#endif
