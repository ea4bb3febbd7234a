/* SPDX-License-Identifier: Apache-2.0 */
/* call: tags, and what the commands about procedures say. Pure; slices borrow.
 * [docs/internals/protocol/calls.md]
 *
 *     CALL    key: the tag; values: procedure, argument, names; number: ms that it may wait
 *     CLOSE   keys: the tag, then those that it spares, ascending; one value: the plan
 *     SETTLE  key: the tag; token: the CLOSE's timestamp; value: the outcome, or none: FAILED;
 *             number: 0, or WIRE_SETTLE_REDO
 *
 * Names are msgpack, one behind the other: for each whether it is only looked at, and the name. */
#ifndef PARTITION_COMMAND_CALL_H
#define PARTITION_COMMAND_CALL_H

#include "multicast/wire/directory.h"
#include "multicast/wire/programs.h"
#include "multicast/wire/reader.h"
#include "partition/command/command.h"
#include "partition/command/receipt.h"

/* A call holds a record of its session, and memory at every member. */
#define WIRE_CALL_WAIT_MS_MAX 60000
/* Procedures share them by the hash of their names: what is wrong in one costs time only. */
#define WIRE_PLAN_STEPS 32

enum { WIRE_SETTLE_REDO = 1 };

/* The "{tag}" that a key begins with: up to the first closing brace, with something inside. Empty:
 * it has none. */
kv_slice wire_tag_of(kv_slice key);
static inline bool wire_has_tag(kv_slice key)
{
    return key.size > 0 && key.data[0] == '{' && wire_tag_of(key).size > 0;
}
static inline bool wire_is_tag(kv_slice text)
{
    return text.size > 0 && wire_tag_of(text).size == text.size;
}
bool wire_command_has_tags(const struct wire_command *command);

/* Return the tag that all keys of the range have, if tags count; else nothing. */
kv_slice wire_tag_of_range(const struct wire_homes *homes, struct wire_range range);

/* The bucket of a key under these homes. */
static inline uint32_t wire_bucket_in(const struct wire_homes *homes, kv_slice key)
{
    return wire_bucket_of(homes->tags && wire_has_tag(key) ? wire_tag_of(key) : key);
}
/* Return whether this is the key's bucket, with tags or without. */
bool wire_may_be_in(uint32_t bucket, kv_slice key);

struct wire_call {
    kv_slice procedure, argument, names;
    kv_slice receipt; /* the field of receipt.h; empty: the call takes none */
};
void wire_command_begin_call(struct wire_command *command, kv_slice tag, struct wire_call call,
                             uint32_t wait_ms);
struct wire_call wire_command_call(const struct wire_command *command);
void wire_call_add_name(struct kv_buffer *names, kv_slice name, bool looks);

/* [programs.md, LP1] The Lua programs that the leader knew when it made a plan. */
struct wire_plan_programs {
    uint64_t version; /* the version of their table */
    bool are_refused; /* [LP4] The tag has the mode verify. */
    uint32_t count;
    uint64_t names[WIRE_PROGRAMS_MAX]; /* hashes */
};
struct wire_plan_programs wire_plan_programs_of(const struct wire_programs *table);
/* Return whether this is the name of a Lua procedure. */
bool wire_plan_programs_have(const struct wire_plan_programs *programs, kv_slice procedure);
/* Programs are the end of a plan, and take no bytes if there are none. So only a cluster with some
 * has plans that an older node cannot read. */
void wire_plan_programs_pack(struct kv_buffer *packer, const struct wire_plan_programs *programs);
void wire_plan_programs_read(struct wire_reader *reader, struct wire_plan_programs *ret);

struct wire_plan {
    enum turns_mode mode;
    uint32_t width, count; /* 1..TURNS_WIDTH_MAX, 1..TURNS_CALLS_MAX */
    uint8_t steps[WIRE_PLAN_STEPS];
    bool spares_all; /* more keys are locked than a command can name */
    uint32_t module_count;
    uint64_t modules[WIRE_MODULES_MAX];
    struct wire_plan_programs programs;
};
void wire_plan_encode(const struct wire_plan *plan, struct kv_buffer *ret);
/* False: it is none. */
bool wire_plan_decode(kv_slice bytes, struct wire_plan *ret);
static inline uint32_t wire_plan_slot(kv_slice procedure)
{
    return wire_bucket_of(procedure) % WIRE_PLAN_STEPS;
}

/* The keys of its tag that a batch leaves alone [Q2]. */
struct wire_spared {
    bool all;
    uint32_t count;
    kv_slice *keys;
};
bool wire_spared_has(const struct wire_spared *spared, kv_slice key);
/* Ascending, none twice. */
void wire_spared_sort(struct wire_spared *spared);
/* A copy with the bytes of its keys; kv_free its `keys`. */
struct wire_spared wire_spared_copy(const struct wire_spared *spared);

/* Do the checks of wire_command_fits for CALL, CLOSE and SETTLE. */
bool wire_call_fits(const struct wire_command *command, kv_group_set destinations, bool execution);

#endif
