/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_withdrawals: the LOCKs that were withdrawn most recently. A withdrawal needs only the
 * oracle, so it can be ordered before its LOCK. [docs/protocol/locks.md, T10]
 *
 * The set is one replica's own, and is not saved. Pure; one thread at a time. */
#ifndef ORACLE_CORE_ORACLE_WITHDRAWALS_H
#define ORACLE_CORE_ORACLE_WITHDRAWALS_H

#include "multicast/base/ids.h"

/* Beyond this the oldest is forgotten. If its LOCK still comes, that lasts for its ttl. */
#define ORACLE_WITHDRAWALS_MAX 4096

/* Zero-initialise. */
struct oracle_withdrawals {
    struct oracle_withdrawal *oldest; /* uthash */
};

/* Both ignore the id's attempt. */
void oracle_withdrawals_add(struct oracle_withdrawals *withdrawals, kv_message_id id);
bool oracle_withdrawals_have(const struct oracle_withdrawals *withdrawals, kv_message_id id);

void oracle_withdrawals_close(struct oracle_withdrawals *withdrawals);

#endif
