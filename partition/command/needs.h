/* SPDX-License-Identifier: Apache-2.0 */
/* needs: lists of the keys that a call has found, and how they travel. Pure; slices borrow.
 * [docs/internals/protocol/finding.md]
 *
 * An entry of a *list* is a byte of uses, the key's size as a little-endian u16, and the key. A
 * program's *reach* is a list of the prefixes in its kv.borrow.
 *
 * With the bit WIRE_RECEIPT_TRAILER, the text of an answer or a receipt ends with a *trailer*: a
 * list, and then its size as a little-endian u32. Only a call with `finds` gets such an answer.
 *
 * An answer is a *NEEDS* if it has all bits of WIRE_NEEDS. The call has then changed nothing and
 * left no receipt, and its trailer has the keys that it must borrow. Any answer's trailer may end
 * with the reach, after an entry WIRE_NEED_REACH without a key. */
#ifndef PARTITION_COMMAND_NEEDS_H
#define PARTITION_COMMAND_NEEDS_H

#include "multicast/base/little_endian.h"
#include "partition/command/receipt.h"

/* No other answer is both an error and a refusal's table. */
#define WIRE_NEEDS (WIRE_RECEIPT_TRAILER | WIRE_RECEIPT_ERROR | WIRE_RECEIPT_JSON)

/* Each call of a program sends its reach to the node, so that must be small. */
#define WIRE_REACH_BYTES_MAX 4096

enum { WIRE_NEED_HEAD_BYTES = 3 };

enum wire_need_use {
    WIRE_NEED_READS = 1,
    WIRE_NEED_WRITES = 2,
    WIRE_NEED_IS_FIXED = 4,  /* The whole key stands in kv.borrow. */
    WIRE_NEED_IS_SECRET = 8, /* [FK4] The user must not learn this name. */
    WIRE_NEED_REACH = 16     /* The entry is a prefix of the reach, or begins those. */
};

struct wire_need {
    kv_slice key;
    uint8_t use; /* bits of enum wire_need_use */
};

static inline bool wire_is_needs(int64_t bits)
{
    return (bits & WIRE_NEEDS) == WIRE_NEEDS;
}

/* Take the first entry off a list. False: none is left, or it is malformed. */
static inline bool wire_needs_next(kv_slice *list, struct wire_need *ret)
{
    if (list->size < WIRE_NEED_HEAD_BYTES) {
        return false;
    }
    const size_t size = list->data[1] | (size_t)list->data[2] << 8;
    if (size > KV_KEY_BYTES_MAX || size > list->size - WIRE_NEED_HEAD_BYTES) {
        return false;
    }
    *ret = (struct wire_need){kv_slice_of(list->data + WIRE_NEED_HEAD_BYTES, size), list->data[0]};
    *list = kv_slice_of(ret->key.data + size, list->size - WIRE_NEED_HEAD_BYTES - size);
    return true;
}

/* Return the first byte of a key's entry, or NULL. */
static inline const uint8_t *wire_needs_find(kv_slice list, kv_slice key)
{
    for (struct wire_need need; wire_needs_next(&list, &need);) {
        if (kv_slice_equal(need.key, key)) {
            return need.key.data - WIRE_NEED_HEAD_BYTES;
        }
    }
    return NULL;
}

static inline void wire_needs_append(struct kv_buffer *list, struct wire_need need)
{
    const uint8_t head[] = {need.use, (uint8_t)need.key.size, (uint8_t)(need.key.size >> 8)};
    kv_buffer_append(list, head, sizeof head);
    kv_buffer_append(list, need.key.data, need.key.size);
}

/* Append a key and return true, or else add to the uses of the entry that it has. */
static inline bool wire_needs_add(struct kv_buffer *list, struct wire_need need)
{
    const uint8_t *entry = wire_needs_find(kv_buffer_slice(list), need.key);
    if (entry == NULL) {
        wire_needs_append(list, need);
    } else {
        list->data[entry - list->data] |= need.use;
    }
    return entry == NULL;
}

/* Return whether the key begins with a prefix of the reach. */
static inline bool wire_reach_has(kv_slice reach, kv_slice key)
{
    for (struct wire_need prefix; wire_needs_next(&reach, &prefix);) {
        if (prefix.key.size > 0 && prefix.key.size <= key.size &&
            memcmp(prefix.key.data, key.data, prefix.key.size) == 0) {
            return true;
        }
    }
    return false;
}

/* Make a list into a trailer. */
static inline void wire_trailer_seal(struct kv_buffer *list)
{
    kv_le_write_u32(list, (uint32_t)list->size);
}

/* Take the trailer off a text, and return its list. A malformed one gives an empty list. */
static inline kv_slice wire_trailer_take(kv_slice *text)
{
    if (text->size < sizeof(uint32_t)) {
        return (kv_slice){0};
    }
    const size_t end = text->size - sizeof(uint32_t);
    const size_t size =
        kv_le_read_u32(&(struct kv_le_reader){{text->data + end, sizeof(uint32_t)}, false});
    if (size > end) {
        return (kv_slice){0};
    }
    text->size = end - size;
    return kv_slice_of(text->data + text->size, size);
}

#endif
