/* SPDX-License-Identifier: Apache-2.0 */
/* reach: the keys that a request names, compared with a user's prefixes. Inputs are borrowed. */
#ifndef CLIENT_GATE_REACH_H
#define CLIENT_GATE_REACH_H

#include "client/format/txn.h"
#include "multicast/wire/users.h"
#include "partition/command/range.h"

/* The keys and ranges of a transaction; or without one, a key; or without that, a range. */
struct gate_reach {
    const struct kvctl_txn *txn;
    kv_slice key;
    struct wire_range range;
};

bool gate_reach_is_within(struct gate_reach reach, const struct wire_user *user);

#endif
