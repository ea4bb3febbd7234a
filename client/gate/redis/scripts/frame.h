/* SPDX-License-Identifier: Apache-2.0 */
/* frame: what the gateway and a Lua process say to each other, over a socket pair.
 * [gate.md, GT25-GT27]
 *
 *   gateway  RUN               REPLY or ABORT          ...
 *   process        CALL                        CALL    ...   DONE
 *
 * A frame is a header and a payload. The gateway trusts nothing that the process sends. */
#ifndef CLIENT_GATE_REDIS_FRAME_H
#define CLIENT_GATE_REDIS_FRAME_H

#include "client/gate/redis/commands/reply.h"

#define SCRIPT_SECONDS_MAX     5
#define SCRIPT_BYTES_MAX       (64 * 1024 * 1024)
#define SCRIPT_FRAME_BYTES_MAX (REDIS_REPLY_BYTES_MAX + 1024)
#define SCRIPT_SHA_BYTES       40

/* The only argument with which kvgate becomes such a process. */
#define SCRIPT_PROCESS_OPTION "--lua-process"

enum script_frame_kind {
    SCRIPT_RUN,   /* MessagePack: SHA-1, source, the number of keys, then keys and arguments */
    SCRIPT_REPLY, /* RESP */
    SCRIPT_ABORT, /* end the script; its DONE is ignored */
    SCRIPT_CALL,  /* a request in RESP */
    SCRIPT_DONE,  /* the reply for the client */
    SCRIPT_FULL   /* the script has exceeded its memory, and the process ends */
};

enum {
    SCRIPT_RESP3 = 1,        /* RUN, CALL: the form of the reply */
    SCRIPT_ONLY_COMPILE = 2, /* RUN: reply with the SHA-1 */
    SCRIPT_READ_ONLY = 4,    /* CALL: the script has declared no-writes */
    SCRIPT_COMPILED = 8,     /* DONE */
    SCRIPT_TOO_LARGE = 16    /* DONE: the reply exceeds its limit, and is left out */
};

struct script_frame {
    uint32_t size; /* the payload's size in bytes */
    uint16_t kind, flags;
};

/* Write the hexadecimal SHA-1 of bytes, and a NUL. */
void script_sha(kv_slice bytes, char ret[SCRIPT_SHA_BYTES + 1]);

/* Serve frames on descriptor 0 until it is closed. Returns the exit status. */
int script_process_main(void);

#endif
