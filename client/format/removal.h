/* SPDX-License-Identifier: Apache-2.0 */
/* removal: the mark of a TXN that a full disk still takes (partition/command/removal.h). */
#ifndef CLIENT_FORMAT_REMOVAL_H
#define CLIENT_FORMAT_REMOVAL_H

#include "client/lib/kv.h"
#include "partition/command/removal.h"

/* The mark must be the first guard. `key` is one that the TXN writes anyway. */
static inline kv_step format_removal_mark(kv_bytes key)
{
    return kv_step_of(KV_GUARD_NE, key,
                      kv_bytes_of(WIRE_REMOVAL_MARK, sizeof WIRE_REMOVAL_MARK - 1));
}

#endif
