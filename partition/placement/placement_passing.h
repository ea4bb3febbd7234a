/* SPDX-License-Identifier: Apache-2.0 */
/* placement_passing: which commands of a partition may be delivered out of timestamp order.
 * [docs/internals/protocol/isolation.md]
 *
 * Pure.
 *
 * I13 The application supplies a pure function from an entry to its class and the 64-bit hashes of
 *     its keys. A tagged key or a range with a home counts as its tag, and a lease counts as a key.
 *     Reads and writes are not distinguished. The function decides the delivered sequence, also of
 *     stored logs, so it may change only with a feature level. Nothing passes at the oracle; vetoes
 *     bound its waiting. These are the classes:
 *     - A message *may pass* if it is a client's access or per-key command without the oracle and
 *       without a fencing token, or a CALL, CLOSE or SETTLE. A command on several partitions that
 *       names a lease is excluded.
 *     - A message *blocks* if it affects keys that it does not name, or takes effect at its
 *       delivery: MARK, LEVEL, TAGS, BIRTH, HANDOVER, SESSION_CLOSE, and a TXN whose ranges have no
 *       homes. So does anything that cannot be decoded.
 *     - Any other message keeps its place, but may be passed. That includes TICK, LOCK, REVOKE,
 *       EXPIRE, moves and RELEASE.
 *
 * Tests. tests/unit/placement/test_passing.c */
#ifndef PARTITION_PLACEMENT_PLACEMENT_PASSING_H
#define PARTITION_PLACEMENT_PLACEMENT_PASSING_H

#include "multicast/order/order_passing.h"

/* The context is a struct wire_command, which the function overwrites. */
order_classify placement_classify;

#endif
