/* SPDX-License-Identifier: Apache-2.0 */
/* receipt: what makes a call run at most once, whichever clients send it. Pure; slices borrow.
 * [docs/internals/protocol/call-receipts.md]
 *
 * A call's field `receipt` says whose request it is:
 *
 *     u16 user   16 bytes of slot   u64 number        big endian
 *
 * The *receipt* is a row of the call's tag, whose key is the tag, a fixed marker, the user and the
 * slot. The marker begins with a zero byte, which a procedure cannot name. Its other bytes are
 * random, so no user's key has it.
 *
 * RC1 The node that takes a call writes the sender's user into the field (permit.c). Only admins
 *     may name a receipt's key in a command (rights.c).
 *
 * Tests. tests/gate/test_calls.py */
#ifndef PARTITION_COMMAND_RECEIPT_H
#define PARTITION_COMMAND_RECEIPT_H

#include <string.h>

#include "partition/command/range.h"

enum {
    WIRE_RECEIPT_SLOT_BYTES = 16,
    WIRE_RECEIPT_OWNER_BYTES = sizeof(uint16_t) + WIRE_RECEIPT_SLOT_BYTES,
    WIRE_RECEIPT_BYTES = WIRE_RECEIPT_OWNER_BYTES + sizeof(uint64_t),
    WIRE_RECEIPT_MARKER_BYTES = 16,
    WIRE_RECEIPT_NAME_BYTES = WIRE_RECEIPT_MARKER_BYTES + WIRE_RECEIPT_OWNER_BYTES
};

#define WIRE_RECEIPT_MARKER "\x00\x57\x02\x32\x2e\x1d\x6b\xb5\x9e\xdf\x3b\xd4\x5f\x6d\x67\xaa"

/* Every receipt, also that of a gateway's write, lasts this long and keeps no larger answer. */
#define WIRE_RECEIPT_MS           (INT64_C(24) * 60 * 60 * 1000)
#define WIRE_RECEIPT_ANSWER_BYTES ((size_t)64 * 1024)

/* A receipt's value is a head, whose last byte has the bits below, and then the answer. */
#define WIRE_RECEIPT_HEAD_BYTES 25

/* A call that has written or read its receipt has the verdict OK, and these bits as the `number` of
 * its answer. One with the verdict DECLINED may have the last three. Any other has 0 there. */
enum {
    WIRE_RECEIPT_WRITTEN = 1,  /* The procedure has run for this copy. */
    WIRE_RECEIPT_REPEATED = 2, /* The procedure has run for an earlier copy. */
    WIRE_RECEIPT_DECLINED = 4, /* The procedure has refused, and the text says why. */
    WIRE_RECEIPT_NO_TEXT = 8,  /* The text was too large to keep. */
    WIRE_RECEIPT_ANOTHER = 16, /* The slot has another request, or a higher number. */
    WIRE_RECEIPT_ERROR = 32,   /* A mistake has declined the call, and not a refusal. */
    WIRE_RECEIPT_JSON = 64,    /* The refusal is a table, and its text is JSON. */
    WIRE_RECEIPT_TRAILER = 128 /* A list of keys follows the text (needs.h). */
};

/* The field of a call. `number` is 0 for an idempotency key, which is used only once. */
struct wire_receipt {
    uint8_t bytes[WIRE_RECEIPT_BYTES];
};
struct wire_receipt wire_receipt_of(const uint8_t slot[WIRE_RECEIPT_SLOT_BYTES], uint64_t number);
struct wire_receipt wire_receipt_for_user(kv_slice field, uint16_t user);

static inline kv_slice wire_receipt_slice(const struct wire_receipt *receipt)
{
    return kv_slice_of(receipt->bytes, sizeof receipt->bytes);
}

/* Return the key of the receipt that this field names in a tag. */
kv_slice wire_receipt_key(kv_slice tag, kv_slice field, uint8_t room[KV_KEY_BYTES_MAX]);

static inline bool wire_is_receipt(kv_slice key)
{
    return key.size > WIRE_RECEIPT_NAME_BYTES &&
           memcmp(key.data + key.size - WIRE_RECEIPT_NAME_BYTES, WIRE_RECEIPT_MARKER,
                  WIRE_RECEIPT_MARKER_BYTES) == 0;
}

/* Given a receipt's key, return its user's number, or the key that it has for another number. */
uint16_t wire_receipt_user(kv_slice key);
kv_slice wire_receipt_key_for(kv_slice key, uint16_t user, uint8_t room[KV_KEY_BYTES_MAX]);

/* Return a range with the receipts of all tags that share keys with the prefix. It may be empty. */
struct wire_range wire_receipts_under(kv_slice prefix, uint8_t room[KV_KEY_BYTES_MAX]);

/* Given one receipt's key, return a bound below all receipts of its tag, or the first above. */
kv_slice wire_receipts_from(kv_slice key, uint8_t room[KV_KEY_BYTES_MAX]);
kv_slice wire_receipts_to(kv_slice key, uint8_t room[KV_KEY_BYTES_MAX]);

#endif
