/* SPDX-License-Identifier: Apache-2.0 */
/* value: what Redis keeps under a key, as one value of the store. [gate.md, R1-R3]
 *
 * A string is its bytes. A collection is FF FF FF 'k' 'v' 01 KIND 00 and MessagePack: a map with ascending names (to a value, to the 8 bytes of a
 * score, or to nil), or an array for a list. Pure; one thread at a time.
 *
 * Ownership. A value borrows the bytes that it is made of and the items that it is given, until it is closed. */
#ifndef CLIENT_GATE_REDIS_VALUE_H
#define CLIENT_GATE_REDIS_VALUE_H

#include "multicast/base/bytes.h"

enum redis_kind {
    REDIS_NONE,
    REDIS_STRING,
    REDIS_HASH = 'h',
    REDIS_LIST = 'l',
    REDIS_SET = 's',
    REDIS_SORTED = 'z'
};

struct redis_item {
    kv_slice name;  /* field, member or element */
    kv_slice value; /* of a hash */
    double score;   /* of a sorted set */
};

/* Zero is no value. */
struct redis_value {
    enum redis_kind kind;
    kv_slice bytes;       /* as stored; out of date while `opened` */
    struct kv_buffer own; /* where they are, if they were made here */
    bool opened;          /* the items count */
    struct redis_item *items;
    size_t count, capacity;
};

/* Of stored bytes. */
enum redis_kind redis_kind_of(kv_slice bytes);
const char *redis_kind_name(enum redis_kind kind);

/* Whether bytes begin as no string may. */
bool redis_is_reserved(kv_slice bytes);

void redis_value_close(struct redis_value *value);

/* Make the bytes its own and at least so many, filled with zeros, and return them to be changed. */
uint8_t *redis_value_grow(struct redis_value *value, size_t size);

/* Read the items of a collection. False: the bytes are broken. */
bool redis_value_open(struct redis_value *value);

/* The bytes to store; items are not valid any more. */
kv_slice redis_value_seal(struct redis_value *value);

/* ---- Of opened ones. An item is valid until the next change. ---- */

/* By name, so not of lists. NULL: there is none. */
struct redis_item *redis_item_find(const struct redis_value *value, kv_slice name);
struct redis_item *redis_item_ensure(struct redis_value *value, kv_slice name);

/* Make room for `count` zeroed items at a place; remove so many. */
struct redis_item *redis_items_insert(struct redis_value *value, size_t at, size_t count);
void redis_items_remove(struct redis_value *value, size_t at, size_t count);

#endif
