/* SPDX-License-Identifier: Apache-2.0 */
/* status: operating failures, as one table.
 *
 * A function that can fail for reasons outside of the program returns one of these. Bugs use KV_ASSERT, refusals
 * to a peer or a client are verdicts in messages. Codes are negative, never reused and never written to disk. */
#ifndef KV_BASE_STATUS_H
#define KV_BASE_STATUS_H

/* X(NAME, code, "text") */
#define STATUS_MAP(X)                                                                              \
    X(OK, 0, "ok")                                                                                 \
    X(FULL, -1, "a bounded queue, table or buffer is full")                                        \
    X(CORRUPT, -2, "the data is malformed or has a wrong checksum")                                \
    X(TOO_LARGE, -3, "larger than the documented limit")                                           \
    X(IO, -4, "a file operation failed")                                                           \
    X(NO_SPACE, -5, "no space left on the device")                                                 \
    X(LOCKED, -6, "another process is using this directory")                                       \
    X(VERSION, -7, "written in a format that this version cannot read")                            \
    X(FOREIGN, -8, "belongs to another cluster, node or group")                                    \
    X(NOT_FOUND, -9, "does not exist")                                                             \
    X(INVALID, -10, "invalid argument or setting")                                                 \
    X(NOT_LEADER, -11, "this replica is not its group's leader")                                   \
    X(UNAVAILABLE, -12, "temporarily unavailable")                                                 \
    X(NETWORK, -13, "a socket could not be created, bound or used")                                \
    X(END, -14, "end of data")                                                                     \
    X(EXISTS, -15, "already exists")                                                               \
    X(UNSAFE, -16, "a required TLS certificate is missing or invalid")

enum [[nodiscard]] status{
#define X(name, code, text) STATUS_##name = code,
    STATUS_MAP(X)
#undef X
};

/* The text of a status, e.g. "ok"; a fixed string, never NULL. */
const char *status_text(enum status status);

/* The name of a status, e.g. "OK"; a fixed string, never NULL. */
const char *status_name(enum status status);

#define KV_MUST_CHECK __attribute__((warn_unused_result))

#endif
