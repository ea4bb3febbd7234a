/* SPDX-License-Identifier: Apache-2.0 */
/* try_lock: what clients and the oracle agree on about a LOCK with `no_wait`.
 * [docs/internals/protocol/lock-waits.md, LG5, LG6 and LG8] */
#ifndef KV_COMMAND_TRY_LOCK_H
#define KV_COMMAND_TRY_LOCK_H

/* A try-lock states at most this time, so a gap delays it by at most 2 s. A gateway states more
 * for a caller that would wait, and a gap then refuses the request with this text. */
#define WIRE_TRY_LOCK_MS 3000
#define WIRE_WHY_GAP     "locks on these keys must wait until a move or a range delete has passed"

#endif
