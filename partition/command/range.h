/* SPDX-License-Identifier: Apache-2.0 */
/* range: ranges of keys, their digests, and the ranges of a TXN or MGET. Pure.
 * Rules: docs/internals/protocol/snapshots.md. */
#ifndef PARTITION_COMMAND_RANGE_H
#define PARTITION_COMMAND_RANGE_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/limits.h"
#include "partition/command/op.h"

struct wire_reader;

/* Ranges of one TXN, and half as many in a BFT service. A range delete that spares the
 * gateway's reserved keys takes two. */
#define WIRE_RANGES_MAX 32

/* Rows of one partition that the guards of a TXN, or the deletes of one branch, may cover. The
 * range's writers wait while they are read. */
#define WIRE_RANGE_ROWS_MAX 10000

/* The keys from `from` up to but not including `to`. An empty bound is no bound. */
struct wire_range {
    kv_slice from, to;
};

static inline bool wire_range_has(struct wire_range range, kv_slice key)
{
    return kv_slice_compare(key, range.from) >= 0 &&
           (range.to.size == 0 || kv_slice_compare(key, range.to) < 0);
}

bool wire_range_is_empty(struct wire_range range);
struct wire_range wire_range_common(struct wire_range a, struct wire_range b);
bool wire_range_meets(struct wire_range a, struct wire_range b);
bool wire_range_is_within(struct wire_range inner, struct wire_range outer);

/* The keys that begin with `prefix`. The result borrows from it and from `room`. */
struct wire_range wire_range_of_prefix(kv_slice prefix, uint8_t room[KV_KEY_BYTES_MAX]);

/* The lowest possible key above `key`, in `room`; empty if there is none. */
kv_slice wire_key_after(kv_slice key, uint8_t room[KV_KEY_BYTES_MAX]);

/* [SN14] The number of rows, and the sum of XXH3-128 over each one's key and version. Digests of
 * disjoint sets of rows add up, wherever the rows are stored. */
struct wire_digest {
    uint64_t count, high, low;
};

enum { WIRE_DIGEST_BYTES = 24 };

void wire_digest_add_row(struct wire_digest *digest, kv_slice key,
                         const uint8_t version[WIRE_KEY_VERSION_BYTES]);
void wire_digest_add(struct wire_digest *sum, struct wire_digest other);
bool wire_digest_equal(struct wire_digest a, struct wire_digest b);
void wire_digest_write(struct wire_digest digest, uint8_t ret[WIRE_DIGEST_BYTES]);
struct wire_digest wire_digest_read(const uint8_t bytes[WIRE_DIGEST_BYTES]);
void wire_pack_digest(struct kv_buffer *packer, struct wire_digest digest);
struct wire_digest wire_read_digest(struct wire_reader *reader);

/* The two deletes have the numbers of enum wire_branch. They come before that branch's steps. */
enum wire_range_use { WIRE_RANGE_DELETE_THEN, WIRE_RANGE_DELETE_ELSE, WIRE_RANGE_GUARD };

struct wire_ranges {
    uint32_t count;
    uint32_t span; /* ranges without homes go to partitions 1 to `span` */
    struct wire_range_step {
        enum wire_range_use use;
        kv_group_id home; /* [SN23] the partition that is believed to have it all, or 0 */
        struct wire_range range;
        struct wire_digest digest; /* that a guard expects; else zero */
        /* [SN26] In an MGET, the digest may cover only this many of the first or last rows. */
        uint16_t limit; /* 0: all */
        bool backward;
    } of[WIRE_RANGES_MAX];
};

/* Either all ranges of a command have a home, or none has. */
static inline bool wire_ranges_have_homes(const struct wire_ranges *ranges)
{
    return ranges->count > 0 && ranges->of[0].home.value != 0;
}

/* Return the partitions that the ranges need. */
kv_group_set wire_ranges_partitions(const struct wire_ranges *ranges);

/* [SN24] Return whether these may be the ranges of an MGET: guards whose digests are zero. */
bool wire_ranges_only_ask(const struct wire_ranges *ranges);

bool wire_ranges_have_limit(const struct wire_ranges *ranges);

uint32_t wire_ranges_used(const struct wire_ranges *ranges, enum wire_range_use use);

static inline bool wire_ranges_delete(const struct wire_ranges *ranges)
{
    return ranges->count > 0 && wire_ranges_used(ranges, WIRE_RANGE_GUARD) < ranges->count;
}

/* [SN15] Return whether the ranges conflict with a command that reads or writes `range`. */
bool wire_ranges_conflict(const struct wire_ranges *ranges, struct wire_range range, bool write);

/* Return whether the ranges conflict with a command that reads or writes one key. */
bool wire_ranges_conflict_key(const struct wire_ranges *ranges, kv_slice key, bool write);

/* [span, [use, from, to, digest] ...]; a home follows its range's digest, and a limit follows
 * that home, which may then be 0. */
void wire_pack_ranges(struct kv_buffer *packer, const struct wire_ranges *ranges);
void wire_read_ranges(struct wire_reader *reader, struct wire_ranges *ret);

/* Return an equivalent range that a command can carry. Only a bound that consists of a longest key
 * and a zero byte is replaced. The result may borrow from `room`. */
#define WIRE_RANGE_ROOM_BYTES ((size_t)2 * KV_KEY_BYTES_MAX)
struct wire_range wire_range_fit(struct wire_range range, uint8_t room[WIRE_RANGE_ROOM_BYTES]);

#endif
