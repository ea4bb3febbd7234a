/* SPDX-License-Identifier: Apache-2.0 */
/* call: hash tags, and the fields of the commands that run procedures. Pure; slices borrow from
 * their inputs. [docs/internals/protocol/calls.md]
 *
 *     CALL    asks to run a procedure
 *             key: the tag; values: the procedure, its argument, and the names of its declared
 *             rows; its leader may add the result of its first run (calls_result.h)
 *             number: the milliseconds for which it may wait for a signal
 *     CLOSE   makes a batch of the tag's open calls
 *             keys: the tag, then the keys that the batch spares, ascending; value: the plan
 *     SETTLE  gives a batch its outcome
 *             key: the tag; token: the CLOSE's timestamp; number: 0, or WIRE_SETTLE_REDO
 *             value: the outcome; if that is empty, the batch's calls have FAILED
 *     WITHDRAW  ends waiting calls whose callers have gone
 *             key: the tag; value: the calls (calls_callers.c)
 *
 * The names are a sequence of msgpack values, two for each row: whether the call only reads the
 * row, and its name. */
#ifndef PARTITION_COMMAND_CALL_H
#define PARTITION_COMMAND_CALL_H

#include "multicast/wire/directory.h"
#include "multicast/wire/programs.h"
#include "multicast/wire/reader.h"
#include "partition/command/command.h"
#include "partition/command/receipt.h"

/* A waiting call holds a record of its session, and memory at every replica, so its wait is
 * limited. */
#define WIRE_CALL_WAIT_MS_MAX 60000
/* A plan has this many slots for steps [turns.h, U2], and a procedure's slot follows from the hash
 * of its name. Procedures may share a slot, because an unsuitable number of steps costs only
 * time. */
#define WIRE_PLAN_STEPS 32

/* The position of a CALL's result among its values. */
enum { WIRE_CALL_RESULT = 3 };

/* Such a SETTLE has no outcome, but makes all replicas run the batch again [engine_verify.c,
 * J3]. */
enum { WIRE_SETTLE_REDO = 1 };

/* Return the "{tag}" that a key begins with, including its braces, or an empty slice if it has
 * none. A tag ends at the first closing brace, and has something between its braces. */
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

/* Return the tag that all keys of the range share. Return an empty slice if there is none, or if
 * tags are not enabled. */
kv_slice wire_tag_of_range(const struct wire_homes *homes, struct wire_range range);

/* Return a key's bucket. If tags are enabled, a key with a tag is hashed by that tag alone. */
static inline uint32_t wire_bucket_in(const struct wire_homes *homes, kv_slice key)
{
    return wire_bucket_of(homes->tags && wire_has_tag(key) ? wire_tag_of(key) : key);
}
/* Return whether this is the key's bucket either with tags enabled or without them. */
bool wire_may_be_in(uint32_t bucket, kv_slice key);

struct wire_call {
    kv_slice procedure, argument, names;
    kv_slice receipt; /* the field of receipt.h; empty: the call takes none */
    bool is_read_only;
    struct wire_caller caller;
    uint8_t finds; /* bits of enum wire_finds */
};
void wire_command_begin_call(struct wire_command *command, kv_slice tag, struct wire_call call,
                             uint32_t wait_ms);
struct wire_call wire_command_call(const struct wire_command *command);
/* Return the bytes of a call's texts; and append those to `room`, where the returned call has them.
 * The room must have that much capacity left, so that nothing moves. */
size_t wire_call_bytes(const struct wire_call *call);
struct wire_call wire_call_copy(struct wire_call call, struct kv_buffer *room);
/* Append a declared row to `names`. `looks` says that the call only reads it. */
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
/* The programs come last in a plan, and take no bytes if there are none. So an older node can read
 * every plan of a cluster that has no programs. */
void wire_plan_programs_pack(struct kv_buffer *packer, const struct wire_plan_programs *programs);
void wire_plan_programs_read(struct wire_reader *reader, struct wire_plan_programs *ret);

/* A plan holds the leader's choices for a batch, so that all replicas run it alike: its mode, how
 * many calls it takes, how many of them run at a time, and the hashes of the procedure files. */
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
/* Return false if the bytes are not a valid plan. */
bool wire_plan_decode(kv_slice bytes, struct wire_plan *ret);
static inline uint32_t wire_plan_slot(kv_slice procedure)
{
    return wire_bucket_of(procedure) % WIRE_PLAN_STEPS;
}

/* A batch has its tag to itself, except for the keys that it *spares* because clients have locked
 * them. A call that touches one gets LOCKED [engine_tag.c, Q2]. */
struct wire_spared {
    bool all;
    uint32_t count;
    kv_slice *keys;
};
bool wire_spared_has(const struct wire_spared *spared, kv_slice key);
/* Sort the keys and remove duplicates, as wire_spared_has requires. */
void wire_spared_sort(struct wire_spared *spared);
/* Return a copy that owns the bytes of its keys. Release it by calling kv_free on its `keys`. */
struct wire_spared wire_spared_copy(const struct wire_spared *spared);

/* Return whether one of the commands above may go to these groups, as wire_command_fits does for
 * other commands. `execution` says that the cluster itself has sent it, and not a client. */
bool wire_call_fits(const struct wire_command *command, kv_group_set destinations, bool execution);

#endif
