/* SPDX-License-Identifier: Apache-2.0 */
/* freezes: the prefixes whose writes an admin has stopped. The cluster map has the wanted list, and
 * each partition the one that it obeys (docs/internals/protocol/freeze.md). Pure.
 *
 *   FL1  The prefixes ascend strictly. They may nest, and then each of them applies.
 *
 * Tests. tests/unit/command/test_frozen.c. freezes.c checks FL1 when it reads, changes and
 * searches. */
#ifndef MULTICAST_WIRE_FREEZES_H
#define MULTICAST_WIRE_FREEZES_H

#include "multicast/base/bytes.h"

/* Every client gets the list with its map, twice a second. */
#define WIRE_FREEZES_MAX             256
#define WIRE_FREEZE_PREFIX_BYTES_MAX 128

/* [FZ8] A hold must end well before the clients' default timeout of 5 s. */
#define WIRE_HOLD_MS_MAX 3000

/* The numbers are stored, and are those of kv_freeze_kind. */
enum wire_freeze_kind {
    WIRE_FREEZE_NONE,
    WIRE_FREEZE_ALL,
    WIRE_FREEZE_BUT_DELETES,
    WIRE_FREEZE_BUT_MIRROR
};

struct wire_freeze {
    uint8_t kind; /* enum wire_freeze_kind, but not NONE */
    uint8_t size;
    uint8_t bytes[WIRE_FREEZE_PREFIX_BYTES_MAX];
};

struct wire_freezes {
    uint64_t revision; /* counts the changes, also across a restore; a map with 0 has no list */
    uint32_t hold_ms;  /* [FZ8] This revision holds the writes of tagged keys for this long. */
    uint32_t count;
    struct wire_freeze of[WIRE_FREEZES_MAX];
};

static inline kv_slice wire_freeze_prefix(const struct wire_freeze *freeze)
{
    return kv_slice_of(freeze->bytes, freeze->size);
}

/* Return the number of prefixes that sort before the key or equal it. */
uint32_t wire_freezes_up_to(const struct wire_freezes *all, kv_slice key);

/* Return the longest prefix with which the key begins, or NULL. */
const struct wire_freeze *wire_freezes_find(const struct wire_freezes *all, kv_slice key);

/* Return the longest prefix that is shorter than `inner` and covers it, or NULL. */
const struct wire_freeze *wire_freezes_around(const struct wire_freezes *all,
                                              const struct wire_freeze *inner);

/* Give the prefix this kind; NONE removes it. The revision stays. False: the prefix is too long or
 * the list is full, and nothing has changed. */
bool wire_freezes_set(struct wire_freezes *all, kv_slice prefix, enum wire_freeze_kind kind);

/* Malformed bytes fail the reader. */
struct wire_reader;
void wire_pack_freezes(struct kv_buffer *packer, const struct wire_freezes *all);
void wire_read_freezes(struct wire_reader *reader, struct wire_freezes *ret);

#endif
