/* SPDX-License-Identifier: Apache-2.0 */
/* kv_frozen: the frozen prefixes that a partition obeys, and how its leader orders them.
 * [docs/internals/protocol/freeze.md, FZ6] Pure.
 *
 *   FL2  The list changes only at the delivery of a FREEZE, and only to a higher revision.
 *
 * Tests. tests/unit/kv/test_frozen.c, tests/sim/node/provoked_freeze.c. The digest checks FL2
 * too. */
#ifndef PARTITION_KV_WRITERS_KV_FROZEN_H
#define PARTITION_KV_WRITERS_KV_FROZEN_H

#include "multicast/base/little_endian.h"
#include "partition/engine/machine.h"

/* This is added to the form of a saved state that has a list. */
#define KV_FROZEN_SAVED_FORM 0x10

struct kv_machine;

/* Zero is empty. */
struct kv_frozen {
    uint64_t digest;          /* 0: nothing was ever frozen */
    kv_instant order_at;      /* when a leader may order the next FREEZE; not replicated */
    struct wire_freezes list; /* The hold is neither saved nor in the digest. */
};

/* Execute the open FREEZE. */
void kv_frozen_execute(struct kv_machine *machine);

/* The machine's slot `drive`. It orders a newer list before anything else. */
kv_instant kv_frozen_drive(void *state, const struct wire_directory *directory, kv_instant now,
                           struct machine_maintenance *ret);

/* Keep the list for a restored cluster, but let any revision of its map replace it. */
void kv_frozen_renew(struct kv_frozen *frozen);

/* Nothing is saved while the digest is 0. False: the bytes are malformed. */
void kv_frozen_save(const struct kv_frozen *frozen, struct kv_buffer *ret);
bool kv_frozen_load(struct kv_frozen *frozen, struct kv_le_reader *reader);

#endif
