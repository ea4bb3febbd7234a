/* SPDX-License-Identifier: Apache-2.0 */
/* position: a mirror's keys, and the key that says how far it is. [mirror.md, MI2]
 *
 * The value is one line, and any of the further ones. A reader skips those that it does not know.
 *
 *   STATE SOURCE-ID COMPLETE-US CLOCK-US RUN SERIAL IS-RUNNING TOKEN SOURCE
 *   covers MILLISECONDS
 *   settings COMPARED-US
 *   restores FREEZE-KIND
 *   promoted | thawed
 *
 * It is stored data, so later versions must read this form. Pure.
 *
 * MI6 A prefix includes its Redis databases, records and pages, as it does for rights. The empty
 *     prefix also includes receipts and scripts. A history of only the prefix lacks those other
 *     keys. With such a history, the mirror stops before it applies the head of a paged collection.
 *     It also looks for keys in other databases at its start, every NARROW_CHECK_US, and before
 *     `--once` ends (follow.c).
 *
 * Tests. tests/system/test_mirror.py */
#ifndef CLIENT_MIRROR_POSITION_H
#define CLIENT_MIRROR_POSITION_H

#include "client/lib/watch/token.h"
#include "client/mirror/mirror.h"

#define MIRROR_PROMOTED_LINE "\npromoted"
#define MIRROR_THAWED_LINE   "\nthawed"

/* The values of a whole copy sort between these two. */
#define MIRROR_WHOLE_FROM "whole "
#define MIRROR_WHOLE_TO   "whole!"

struct mirror_position {
    struct mirror_facts facts;
    uint64_t clock_us;    /* the highest timestamp that the source is known to have given */
    uint64_t run, serial; /* These make each batch's value unique. */
    bool is_running;      /* false: its process has finished */
    struct token token;   /* The copy goes on after this. */
};

/* Append the value. The state must not be final. */
void mirror_position_write(const struct mirror_position *position, struct kv_buffer *ret);

/* Return false if the value is no position. */
bool mirror_position_read(kv_slice value, struct mirror_position *ret);

/* Return whether the mirror of this prefix copies the stored key. */
bool mirror_covers(kv_slice prefix, kv_slice key);

/* Return whether one of two prefixes is within the other. */
bool mirror_prefixes_meet(kv_slice a, kv_slice b);

#endif
