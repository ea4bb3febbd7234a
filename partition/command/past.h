/* SPDX-License-Identifier: Apache-2.0 */
/* past: the question and the answer of the read PAST. [docs/internals/protocol/history.md, H9]
 *
 * Its keys are a range, and then the question. The first row of the answer has the facts, and then
 * one entry for each further row. Such a row has a changed key and its old value. A boolean for
 * each entry follows them all, and says whether it is a single write [H18]. Then comes each entry's
 * span [H19], and then its member of a bundle [bundles.md, BU13]. Older nodes leave those
 * out.
 *
 * Times are Unix microseconds, and positions are those that clients see. Pure. */
#ifndef PARTITION_COMMAND_PAST_H
#define PARTITION_COMMAND_PAST_H

#include "multicast/base/ids.h"
#include "multicast/base/limits.h"
#include "multicast/wire/reader.h"

/* This span says nothing: no prefix is longer. */
#define WIRE_PAST_NO_SPAN KV_KEY_BYTES_MAX

struct wire_past_question {
    uint64_t at_us; /* Changes with a later timestamp are wanted, */
    uint64_t last;  /* up to this position. With 0, only the facts are. */
    uint64_t from;  /* This is `next` of the previous answer, or 0. */
};

struct wire_past_facts {
    uint64_t revision;           /* The partition follows these settings. */
    uint64_t since_us;           /* All later changes are known. UINT64_MAX: none are recorded. */
    uint64_t bytes;              /* the size of the history that has the range */
    uint64_t first;              /* No earlier position has a wanted change. */
    uint64_t end;                /* the position after the last delivery */
    uint64_t latest_us, wall_us; /* that delivery's time, and the leader's clock */
    uint64_t next;               /* 0: the answer is the last one */
};

/* This says how long a value lasts. Zero is for ever. */
struct wire_life {
    enum wire_life_kind { WIRE_LIFE_ENDLESS, WIRE_LIFE_DATE, WIRE_LIFE_TTL, WIRE_LIFE_LEASE } kind;
    uint64_t end_ms; /* Unix time; for a TTL it is an estimate */
};

struct wire_past_entry {
    kv_timestamp version;     /* the change's timestamp */
    kv_timestamp old_version; /* zero: the key was absent */
    struct wire_life old_life;
    uint64_t hash; /* wire_past_hash of the new value; 0: the key was removed */
};

/* The result is never 0. Its lowest byte is the value's first, which tells a Redis collection. */
uint64_t wire_past_hash(kv_slice value, struct wire_life life);

void wire_pack_past_question(struct kv_buffer *packer, const struct wire_past_question *question);
void wire_pack_past_facts(struct kv_buffer *packer, const struct wire_past_facts *facts);
void wire_pack_past_entry(struct kv_buffer *packer, const struct wire_past_entry *entry);
void wire_pack_life(struct kv_buffer *packer, struct wire_life life);

/* Malformed bytes fail the reader. */
void wire_read_past_question(struct wire_reader *reader, struct wire_past_question *ret);
void wire_read_past_facts(struct wire_reader *reader, struct wire_past_facts *ret);
void wire_read_past_entry(struct wire_reader *reader, struct wire_past_entry *ret);
struct wire_life wire_read_life(struct wire_reader *reader);

#endif
