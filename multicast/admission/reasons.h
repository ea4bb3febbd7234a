/* SPDX-License-Identifier: Apache-2.0 */
/* reasons: why a request can wait at a node (docs/internals/protocol/admission.md). */
#ifndef KV_ADMISSION_REASONS_H
#define KV_ADMISSION_REASONS_H

#include <stdint.h>

/* A wait holds back the request's whole class, its connection, or only the request itself. In the
 * last case the request is *held*, in one list with the others of the same reason and key. */
enum admit_scope { ADMIT_SCOPE_CLASS, ADMIT_SCOPE_CONNECTION, ADMIT_SCOPE_REQUEST };

/* X(NAME, the name that operators see, the scope, true for a sign of overload). Each comment says
 * what the request waits for. */
/* clang-format off */
#define ADMIT_REASON_MAP(X)                                                                        \
    X(NO_REASON,  "none",       CLASS,      true)                                                  \
    X(TURN,       "turn",       CLASS,      true)  /* earlier requests */                          \
    X(WINDOW,     "window",     CLASS,      true)  /* commits of its group */                      \
    X(EXECUTION,  "execution",  CLASS,      true)  /* committed commands to run, as a write */     \
    X(SLICE,      "execution",  REQUEST,    false) /* those, as a read; key: the group */          \
    X(CHECKPOINT, "checkpoint", CLASS,      true)  /* room in the write buffer */                  \
    X(CLOCK,      "clock",      CLASS,      false) /* the other nodes to confirm a new time */     \
    X(CONNECTION, "connection", CONNECTION, true)  /* the client to take earlier replies */        \
    X(DISK,       "pages",      CONNECTION, true)  /* a turn at a busy disk */                     \
    X(PAGES,      "pages",      REQUEST,    false) /* pages that have been requested */            \
    X(COPIES,     "copies",     REQUEST,    true)  /* large commands on several groups to end */   \
    X(PROCEDURE,  "procedure",  REQUEST,    true)  /* calls of its tag; key: the line */           \
    X(THREAD,     "procedure",  REQUEST,    true)  /* a thread for its call; key: the line */      \
    X(RUN,        "procedure",  REQUEST,    false) /* the first run of a call; key: the call */    \
    X(LOCK,       "lock",       REQUEST,    false) /* an unlock; key: the lock's clock */          \
    X(SNAPSHOT,   "snapshot",   REQUEST,    false) /* the end of a snapshot's pause */             \
    X(PROPOSAL,   "turn",       REQUEST,    true)  /* another group to begin it, once refused */   \
    X(TRANSACTION, "transaction", REQUEST,  false) /* the end of a transaction's turn */
/* clang-format on */

enum admit_reason {
#define X(NAME, name, scope, is_overload) ADMIT_##NAME,
    ADMIT_REASON_MAP(X)
#undef X
        ADMIT_REASONS
};

struct admit_wait {
    enum admit_reason reason;
    uint64_t key; /* This is 0 unless the table names a key. */
};

/* A request has spent this time in the queue, most of it for this reason. */
struct admit_waited {
    uint64_t us;
    enum admit_reason reason;
};

extern const struct admit_reason_row {
    const char *name;
    enum admit_scope scope;
    bool is_overload;
} admit_reasons[ADMIT_REASONS];

#endif
