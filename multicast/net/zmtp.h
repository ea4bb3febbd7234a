/* SPDX-License-Identifier: Apache-2.0 */
/* zmtp: the bytes of ZMTP 3.0, ZeroMQ's wire protocol, with the mechanism NULL. A pure core.
 *
 * Model.      Each side sends a greeting and the command READY, then parts: flags, a length, a
 *             body. Who connects is a DEALER, who accepts a ROUTER. A frame of ours is a message of
 *             one part. A reader takes the bytes of one connection in pieces of any size; what it
 *             finds does not depend on where the pieces end.
 * Errors.     Any bytes may come. After ZMTP_BROKEN or ZMTP_UNWANTED a reader can only be closed.
 * Ownership.  A frame that lies within one piece is borrowed from it. Only an unfinished one takes
 *             memory, which goes to the caller with the frame. One thread at a time per reader. */
#ifndef KV_NET_ZMTP_H
#define KV_NET_ZMTP_H

#include "multicast/base/bytes.h"

/* Bytes in front of a frame: the empty part that a REQ socket wants, flags, and a long length. */
#define ZMTP_HEAD_BYTES_MAX 11

/* Bytes of a command: READY with the longest identity is a third of it. */
#define ZMTP_COMMAND_BYTES_MAX 1024

/* Bytes of a whole PONG: head, name, and the longest context of the protocol. */
#define ZMTP_PONG_BYTES_MAX 23

enum zmtp_role { ZMTP_DEALER, ZMTP_ROUTER };

enum zmtp_stage { ZMTP_STAGE_GREETING, ZMTP_STAGE_HEAD, ZMTP_STAGE_BODY };

/* Zero-initialise, and set `role`. */
struct zmtp_reader {
    enum zmtp_role role; /* ours */
    enum zmtp_stage stage;
    bool ready;     /* the other side's READY is there */
    bool delimited; /* the peer is a REQ socket: an empty part precedes each frame, both ways */
    bool inside;    /* a part of the present message has come */
    bool passing;   /* the present message is no frame: its bytes are not kept */
    uint8_t flags;  /* the current part's flags */
    uint32_t size;  /* the size of that part's body */
    uint32_t at;    /* bytes that have come of the greeting, the head or the body */
    uint32_t capacity;
    uint8_t *body; /* the bytes of an unfinished part */
};

enum zmtp_kind {
    ZMTP_NOTHING,  /* all input is used */
    ZMTP_READY,    /* frames may be sent from now on */
    ZMTP_FRAME,    /* `bytes` */
    ZMTP_PING,     /* answer with zmtp_pong of `bytes` */
    ZMTP_PASSED,   /* a message of several parts has ended */
    ZMTP_UNWANTED, /* a kind of socket that we do not talk to: send zmtp_refusal, and close */
    ZMTP_BROKEN    /* close */
};

struct zmtp_event {
    enum zmtp_kind kind;
    kv_slice bytes;
    void *memory;    /* for the caller to kv_free when it is done with `bytes`; may be NULL */
    const char *why; /* UNWANTED, BROKEN: a fixed text about the other side */
};

/* Take bytes from the front of *input until there is something to tell. */
struct zmtp_event zmtp_read(struct zmtp_reader *reader, kv_slice *input);

/* Bytes that an unfinished part still lacks; 0: none is being kept. */
size_t zmtp_missing(const struct zmtp_reader *reader);

/* Return the buffer for the missing bytes, to avoid a copy: fill some, call zmtp_filled, and read
 * on. Until this is called, a reader allocates only for bytes that have arrived. */
uint8_t *zmtp_room(struct zmtp_reader *reader);
void zmtp_filled(struct zmtp_reader *reader, size_t size);

/* Free; the reader is ready for another connection in the same role. */
void zmtp_reader_close(struct zmtp_reader *reader);

/* Fixed bytes: greeting and READY; the command ERROR. */
kv_slice zmtp_hello(enum zmtp_role role);
kv_slice zmtp_refusal(void);

/* Encode the header of a frame of `size` bytes, or the answer to a PING. Both borrow from
 * `room`. */
kv_slice zmtp_head(size_t size, bool delimited, uint8_t room[ZMTP_HEAD_BYTES_MAX]);
kv_slice zmtp_pong(kv_slice context, uint8_t room[ZMTP_PONG_BYTES_MAX]);

#endif
