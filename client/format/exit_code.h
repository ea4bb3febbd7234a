/* SPDX-License-Identifier: Apache-2.0 */
/* exit_code: what the exit code of kvctl says, as one table.
 *
 * Scripts branch on it, so a code never changes its meaning. The help text and the bash
 * completion are made from the same table. 5 and 6 are kept apart because they ask for different
 * acts: after 5 a write may be sent again, after 6 one has to look first. */
#ifndef KVCTL_EXIT_CODE_H
#define KVCTL_EXIT_CODE_H

#include "client/lib/kv.h"

/* X(NAME, code, "text") */
#define KVCTL_EXIT_MAP(X)                                                                          \
    X(OK, 0, "done")                                                                               \
    X(FAILURE, 1, "any failure without a more specific code")                                      \
    X(USAGE, 2, "invalid command line; nothing was done")                                          \
    X(NOT_FOUND, 3, "no such key")                                                                 \
    X(CONDITION, 4, "a condition failed: mismatch, key exists, not a number, guards, lock")        \
    X(UNAVAILABLE, 5, "no answer in time; not executed")                                           \
    X(IN_DOUBT, 6, "no answer in time; may have been executed, or may still be")                   \
    X(AUTH, 7, "the cluster refused this client or operation")                                     \
    X(LIMIT, 8, "a limit is exceeded, or a disk is full; not executed")                            \
    X(UNHEALTHY, 9, "the cluster is not healthy: data is unavailable or at risk")                  \
    X(DEGRADED, 10, "the cluster is serving, but a group cannot survive another failure")          \
    X(RECOVERING, 11, "a node is still recovering its data; do not replace another disk yet")      \
    X(INTERRUPTED, 130, "interrupted")

enum kvctl_exit {
#define X(name, code, text) KVCTL_EXIT_##name = code,
    KVCTL_EXIT_MAP(X)
#undef X
};

/* "NOT_FOUND" */
const char *format_exit_name(enum kvctl_exit code);

/* The exit code of an operation that ended with this status. A read has no effect, so it is
 * never in doubt. */
enum kvctl_exit format_exit_of(kv_status status, bool is_write);

/* Whether a code of operation can change the state. */
bool format_is_write(kv_op_code code);

/* What the user can do about a status, as the end of a sentence; "" if the text of the status
 * says it all. */
const char *format_hint(kv_status status);

/* The same after this text of kv_client_error; "" if the text has better advice of its own. */
const char *format_hint_after(kv_status status, const char *error);

#endif
