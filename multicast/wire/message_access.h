/* SPDX-License-Identifier: Apache-2.0 */
/* message_access: the messages about users (users.h) and Lua programs (programs.h). A part of
 * message.h. */
#ifndef KV_WIRE_MESSAGE_ACCESS_H
#define KV_WIRE_MESSAGE_ACCESS_H

#include "multicast/base/bytes.h"

/* A certificate has room for a name of this length. */
#define WIRE_USER_NAME_BYTES_MAX 64

/* A REFUSAL to a client without a certificate begins with this text. The cluster's id and a digest
 * of its authority follow in hexadecimal. The reason is MALFORMED, which every version can show. */
#define WIRE_CLOSED_TEXT "the cluster is closed to those without a key; id "

enum wire_access {
    /* The rest of this frame is of the user `name`, whose generation is `number`; no reply. */
    WIRE_ACCESS_AS = 1,
    /* Between nodes: the table of users. The oracle's leader tells its version unasked, without
     * bytes. */
    WIRE_ACCESS_TABLE = 2,
    WIRE_ACCESS_AUDIT = 3, /* admins' requests to this node: lines "MICROSECONDS USER WHAT" */
    /* Between nodes: whose is the lease with the token in `number`? The
     * reply has that in `version`, and the user's number as u32, or no bytes: there is no such
     * lease. */
    WIRE_ACCESS_LEASE = 4,
    /* Between nodes: the table of programs. A reply without bytes only
     * tells the version. */
    WIRE_ACCESS_PROGRAMS = 5,
    /* From an admin: compile the only program of `table`, and store nothing.
     * The reply has `number` in `version`. Its bytes are u8 wire_check, and that value's text. */
    WIRE_ACCESS_CHECK = 6,
    /* From a gateway: it knows the password of the user with this `number`, and so may act as that
     * user on this connection. The reply has a wire_proof in `version`. */
    WIRE_ACCESS_PROOF = 7
};

/* The size of a password's proof (multicast/net/password.h). */
#define WIRE_PROOF_BYTES 1024

enum wire_proof {
    WIRE_PROOF_GOOD,
    WIRE_PROOF_WRONG,
    WIRE_PROOF_LATER,  /* The node has not looked at it; send it again. */
    WIRE_PROOF_MISSING /* The node has dropped a frame, because its connection has no proof. */
};

enum wire_check {
    WIRE_CHECK_RUNNING, /* no text; ask again */
    WIRE_CHECK_GOOD,    /* the names of the program's procedures */
    WIRE_CHECK_FAULTY,  /* the error, with its file and line */
    WIRE_CHECK_REFUSED  /* the reason why this node cannot run programs */
};

struct wire_access_request {
    enum wire_access what;
    uint64_t number;
    union {
        kv_slice name;  /* at most WIRE_USER_NAME_BYTES_MAX */
        kv_slice table; /* CHECK; at most KV_VALUE_BYTES_MAX */
        kv_slice proof; /* PROOF; at most WIRE_PROOF_BYTES */
    };
};

struct wire_access_reply {
    enum wire_access what;
    uint64_t version; /* all but AUDIT */
    kv_slice bytes;   /* at most KV_VALUE_BYTES_MAX */
};

#endif
