/* SPDX-License-Identifier: Apache-2.0 */
/* obstacle: see the header. */
#include "oracle/kvd/replica/obstacle.h"

#include "multicast/base/problem.h"
#include "multicast/node/node.h"
#include "partition/engine/engine_obstacle.h"

#include <stdio.h>

/* Of a key in a sentence, which must fit a note. */
#define KEY_SHOWN_BYTES_MAX 160

/* A sentence is `before`, the key or tag, and `after`. */
static const struct {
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
    [ENGINE_OBSTACLE_KEYS] = {"it has too many keys (their names may take 3 MiB), such as those of",
                              "; delete some, or give them several tags"},
    [ENGINE_OBSTACLE_VALUES] = {"its large values change faster than they are copied, such as",
                                "; pause their writers for a moment"},
};

void obstacle_note(const struct engine *engine, kv_group_id group, struct kv_buffer *ret)
{
    const struct engine_obstacle *obstacle = engine_obstacle(engine);
    if (obstacle == NULL) {
        return;
    }
    kv_slice key = kv_slice_of(obstacle->key, obstacle->key_size);
    key = obstacle->kind == ENGINE_OBSTACLE_KEYS && wire_has_tag(key) ? wire_tag_of(key) : key;
    char shown[KEY_SHOWN_BYTES_MAX + 1] = "";
    for (size_t i = 0; i < key.size && i < KEY_SHOWN_BYTES_MAX; i++) {
        shown[i] = (char)(key.data[i] == '\0' ? '?' : key.data[i]); /* node_note does the others */
    }
    char subject[sizeof "a key cannot leave retired partition 4294967295"];
    snprintf(subject, sizeof subject,
             obstacle->bucket < KV_BUCKETS ? "bucket %u cannot move"
                                           : "a key cannot leave retired partition %u",
             obstacle->bucket < KV_BUCKETS ? obstacle->bucket : group.value);
    node_note(ret, "%s=%s: %s %s '%s%s'%s", problem_table[PROBLEM_MOVE_BLOCKED].note, subject,
              obstacle_texts[obstacle->kind].before, wire_is_tag(key) ? "tag" : "key", shown,
              key.size > KEY_SHOWN_BYTES_MAX ? "..." : "", obstacle_texts[obstacle->kind].after);
}
