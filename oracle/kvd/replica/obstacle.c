/* SPDX-License-Identifier: Apache-2.0 */
/* obstacle: see the header. */
#include "oracle/kvd/replica/obstacle.h"

#include "multicast/base/problem.h"
#include "multicast/node/node.h"
#include "partition/engine/waits/engine_obstacle.h"
#include "partition/engine/waits/engine_stuck.h"

#include <stdio.h>

/* A sentence shows at most this much of a key, because it must fit a note. */
#define KEY_SHOWN_BYTES_MAX 160
#define KEY_TEXT_BYTES      (KEY_SHOWN_BYTES_MAX + sizeof "...")

/* This is the size of one clause about silent groups, which has at most one key. */
#define CLAUSE_BYTES (KEY_TEXT_BYTES + 128)

/* A sentence is `before`, the key or tag, and `after`. */
static const struct obstacle_text {
    const char *before, *after;
} obstacle_texts[] = {
    [ENGINE_OBSTACLE_LOCK] = {"a client has locked",
                              "; wait until the lock expires, or find its token with 'kvctl locks' "
                              "and release it with 'kvctl unlock'"},
    [ENGINE_OBSTACLE_COMMAND] = {"a command on",
                                 " waits for a lock on another key, or for a partition that is "
                                 "down; see 'kvctl locks' and 'kvctl status'"},
    [ENGINE_OBSTACLE_BATCH] = {"a batch of calls on",
                               " does not finish; see 'kvctl status', and if the batch is "
                               "quarantined, run 'kvctl procedures skip' with this tag"},
    [ENGINE_OBSTACLE_PIN] = {"the oracle has pinned",
                             " for a command that waits for a lock, or for a partition that is "
                             "down; see 'kvctl locks' and 'kvctl status'"},
    [ENGINE_OBSTACLE_KEYS] =
        {"it has too many keys (their names may take 3 MiB), such as those of",
         "; run 'kvctl partition split on' to move it in parts, or delete some"},
    [ENGINE_OBSTACLE_VALUES] = {"its large values change faster than they are copied, such as",
                                "; pause their writers for a moment"},
};

static const struct obstacle_text receipts_text = {
    "it has too many receipts of HTTP calls, such as those of",
    "; run 'kvctl partition split on' to move it in parts, and let callers send the parameter once "
    "instead of an Idempotency-Key, each of which leaves a receipt for a day"};

static void show_key(kv_slice key, char ret[KEY_TEXT_BYTES])
{
    const size_t size = key.size < KEY_SHOWN_BYTES_MAX ? key.size : KEY_SHOWN_BYTES_MAX;
    for (size_t i = 0; i < size; i++) {
        ret[i] = (char)(key.data[i] == '\0' ? '?' : key.data[i]); /* kv_text_tame does the rest */
    }
    (void)snprintf(ret + size, KEY_TEXT_BYTES - size, "%s", key.size > size ? "..." : "");
}

void obstacle_note(const struct engine *engine, kv_group_id group, struct kv_buffer *ret)
{
    const struct engine_obstacle *obstacle = engine_obstacle(engine);
    if (obstacle == NULL) {
        return;
    }
    kv_slice key = kv_slice_of(obstacle->key, obstacle->key_size);
    const bool blames_receipts = obstacle->kind == ENGINE_OBSTACLE_KEYS && wire_is_receipt(key);
    const struct obstacle_text *text =
        blames_receipts ? &receipts_text : &obstacle_texts[obstacle->kind];
    key = obstacle->kind == ENGINE_OBSTACLE_KEYS && wire_has_tag(key) ? wire_tag_of(key) : key;
    char shown[KEY_TEXT_BYTES];
    show_key(key, shown);
    char subject[sizeof "a key cannot leave retired partition 4294967295"];
    snprintf(subject, sizeof subject,
             obstacle->bucket < KV_BUCKETS ? "bucket %u cannot move"
                                           : "a key cannot leave retired partition %u",
             obstacle->bucket < KV_BUCKETS ? obstacle->bucket : group.value);
    node_note(ret, "%s=%s: %s %s '%s'%s", problem_table[PROBLEM_MOVE_BLOCKED].note, subject,
              text->before, wire_is_tag(key) ? "tag" : "key", shown, text->after);
}

/* Write "group 2", or "group 2 and 3 more". */
static void name_groups(kv_group_set groups, char ret[CLAUSE_BYTES])
{
    const kv_group_id first = kv_group_set_take(&groups);
    const int size = snprintf(ret, CLAUSE_BYTES, "group %u", (unsigned)first.value);
    if (groups.bits != 0) {
        (void)snprintf(ret + size, CLAUSE_BYTES - (size_t)size, " and %d more",
                       kv_group_set_count(groups));
    }
}

static void name_waiters(struct engine_waiters waiters, struct wire_command *scratch,
                         char ret[CLAUSE_BYTES])
{
    char key[KEY_TEXT_BYTES] = "";
    if (waiters.count == 0 || wire_command_decode(waiters.oldest, scratch) != STATUS_OK) {
        (void)snprintf(ret, CLAUSE_BYTES, "no command holds keys for it");
        return;
    }
    if (scratch->key_count > 0) {
        show_key(waiters.key.size > 0 ? waiters.key : scratch->keys[0], key);
    }
    (void)snprintf(ret, CLAUSE_BYTES, "commands that hold keys for it: %u, the oldest is %s%s%s%s",
                   (unsigned)waiters.count, wire_op_name(scratch->op),
                   key[0] != '\0' ? " of '" : "", key, key[0] != '\0' ? "'" : "");
}

void obstacle_note_silence(const struct engine *engine, kv_group_id group,
                           const struct order_silence *silence, struct wire_command *scratch,
                           struct kv_buffer *ret)
{
    char silent[CLAUSE_BYTES];
    char waiting[CLAUSE_BYTES];
    const struct engine_stuck *stuck = engine_stuck(engine);
    const kv_group_set groups = {silence->groups.bits | (stuck->keys > 0 ? stuck->failed.bits : 0)};
    if (groups.bits == 0) {
        return;
    }
    name_groups(groups, silent);
    if (silence->proposals > 0) {
        (void)snprintf(waiting, sizeof waiting,
                       "commands that were ordered without isolation: %u, and all later commands "
                       "of this group wait for them",
                       (unsigned)silence->proposals);
    } else {
        name_waiters(engine_waiters(engine, groups), scratch, waiting);
    }
    node_note(ret,
              "%s=group %u gets no answer from %s; commands rejected so far: %u; stuck keys: %u; "
              "the oldest wait: %.1f s; %s; start that group's nodes, or repair the links to them",
              problem_table[PROBLEM_GROUP_SILENT].note, (unsigned)group.value, silent,
              (unsigned)silence->vetoed, (unsigned)stuck->keys, (double)stuck->longest_us / 1e6,
              waiting);
}

kv_slice obstacle_why_stuck(const struct engine *engine, kv_slice key, struct kv_buffer *room)
{
    char shown[KEY_TEXT_BYTES];
    char subject[CLAUSE_BYTES] = "a key range or lease of this command";
    char failed[CLAUSE_BYTES];
    char text[3 * CLAUSE_BYTES];
    if (key.size > 0) {
        show_key(key, shown);
        (void)snprintf(subject, sizeof subject, "the %s '%s'", wire_is_tag(key) ? "tag" : "key",
                       shown);
    }
    name_groups(engine_stuck(engine)->blamed, failed);
    const char *cause = engine_stuck(engine)->failed.bits != 0
                            ? "a command or lock holds it and gets no answer from"
                            : "it waits for a queued, slow or quarantined procedure call in";
    const int size = snprintf(text, sizeof text, "%s is stuck: %s %s", subject, cause, failed);
    kv_text_tame(text);
    kv_buffer_clear(room);
    kv_buffer_append(room, text, (size_t)size);
    return kv_buffer_slice(room);
}
