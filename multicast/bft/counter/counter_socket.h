/* SPDX-License-Identifier: Apache-2.0 */
/* counter_socket: the way between a replica and its kvcounter: a Unix socket with one record for
 * each question and answer.
 *
 * Calls block. One thread at a time for a descriptor, which the caller closes. */
#ifndef KV_COUNTER_COUNTER_SOCKET_H
#define KV_COUNTER_COUNTER_SOCKET_H

#include "multicast/bft/counter/frost.h"
#include "multicast/file/file.h"

/* More than any question or answer has. */
#define COUNTER_RECORD_BYTES_MAX 1024

/* Listen at a path of any length, for this user and group, or connect to it. A descriptor, or -1
 * and errno. */
int counter_socket_open(const char *path, bool listens);

/* Ask; a request of kind NONE only brings the view [bft.md, rule 15]. A refusal is an attestation
 * of kind NONE. False: the counter is gone. */
bool counter_socket_ask(int fd, struct counter_request request, struct counter_view *ret_view,
                        struct attestation *ret);

/* Ask for a commitment or a part of a threshold signature. False: the counter is gone. */
bool counter_socket_vouch(int fd, struct frost_round round, kv_slice message,
                          struct frost_answer *ret);

/* For the counter: whether a record is such a question. *ret_message borrows from it. */
bool counter_socket_is_vouch(kv_slice record, struct frost_round *ret_round, kv_slice *ret_message);

#endif
