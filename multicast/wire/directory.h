/* SPDX-License-Identifier: Apache-2.0 */
/* directory: which nodes and groups a cluster has, and where its buckets are at home
 * (docs/internals/protocol/elastic.md). Pure.
 *
 * The oracle has the directory; nodes and clients have copies, which may be old. No rule of safety
 * trusts a copy. It has three parts, and each has an age of its own:
 *
 *   what is wanted   `version`        changed by people, as a whole, if nobody else has changed it
 *                                     meanwhile
 *   what is so       `moves`          changed by HANDOVER and BIRTH
 *   who is member    each `index`     told by the groups' leaders; in copies only */
#ifndef MULTICAST_WIRE_DIRECTORY_H
#define MULTICAST_WIRE_DIRECTORY_H

#include "multicast/base/status.h"
#include "multicast/turns/turns.h"
#include "multicast/wire/freezes.h"
#include "multicast/wire/message.h"
#include "multicast/wire/planning.h"

enum wire_node_state {
    WIRE_NODE_NONE, /* the id was never given */
    WIRE_NODE_IN,
    WIRE_NODE_LEAVING, /* no group wants it, some may still have it */
    WIRE_NODE_OUT,     /* for ever [N1] */
    WIRE_NODE_PARKED   /* as LEAVING, but it keeps its id and may be IN again [N11] */
};

/* The planner moves single keys [elastic.md, W1] or buckets [planner.md]. In a dry mode it only
 * plans. */
enum wire_rebalance {
    WIRE_REBALANCE_OFF,
    WIRE_REBALANCE_KEYS_DRY,
    WIRE_REBALANCE_KEYS,
    WIRE_REBALANCE_BUCKETS_DRY,
    WIRE_REBALANCE_BUCKETS
};

static inline bool wire_rebalance_is_of_keys(enum wire_rebalance mode)
{
    return mode == WIRE_REBALANCE_KEYS_DRY || mode == WIRE_REBALANCE_KEYS;
}

static inline bool wire_rebalance_is_of_buckets(enum wire_rebalance mode)
{
    return mode == WIRE_REBALANCE_BUCKETS_DRY || mode == WIRE_REBALANCE_BUCKETS;
}

/* This setting says whether a bucket that is too large may migrate in parts [splits.md, SP6]. A map
 * in which it is unset leaves the oracle's setting as it is. */
enum wire_splits { WIRE_SPLITS_UNSET, WIRE_SPLITS_OFF, WIRE_SPLITS_ON };

/* A partition for each bucket. */
struct wire_homes {
    uint8_t of[KV_BUCKETS];
    /* A key with a tag is in the bucket of its tag [calls.md, Q1]; of what is so, never wanted. */
    bool tags;
};

/* Files of procedures, whose hashes stand in each CLOSE; and tags that have a mode of their own,
 * which go to every client. */
#define WIRE_MODULES_MAX 16
#define WIRE_MODES_MAX   32
/* The longest name of a file, procedure or signal, and the longest tag, including its braces. */
#define WIRE_NAME_BYTES_MAX 64
#define WIRE_TAG_BYTES_MAX  128

/* The settings that leaders put into their CLOSEs [calls.md, Q7, CS3]. */
struct wire_procedures {
    uint32_t module_count, mode_count;
    struct wire_module {
        char name[WIRE_NAME_BYTES_MAX + 1];
        uint64_t hash; /* XXH3-64 of the file */
    } modules[WIRE_MODULES_MAX];
    struct wire_mode {
        char tag[WIRE_TAG_BYTES_MAX + 1];
        enum turns_mode mode;
    } modes[WIRE_MODES_MAX];
};

/* The form of a machine's name, for error messages. */
#define WIRE_MACHINE_FORM "1 to 63 lower-case letters, digits, '.', '-' or '_'"

/* The maximum length of one leader preference (zones.h). */
#define WIRE_PREFERENCE_BYTES_MAX 127

/* The operator's leader preferences: one for each group, then one for all. "" means anywhere. */
#define WIRE_PREFERENCE_OF_ALL KV_GROUPS_MAX
struct wire_preferences {
    bool present; /* any has ever been set; a map without them leaves the oracle's as they are */
    char of[KV_GROUPS_MAX + 1][WIRE_PREFERENCE_BYTES_MAX + 1];
};

/* Replicas record the previous values of keys under these prefixes [watches.md, OW12]. */
#define WIRE_KEPT_PREFIXES_MAX     16
#define WIRE_KEPT_PREFIX_BYTES_MAX 128
struct wire_kept_prefixes {
    bool present; /* any has ever been set; a map without them leaves the oracle's as they are */
    uint32_t count;
    struct wire_kept_prefix {
        uint8_t size;
        uint8_t bytes[WIRE_KEPT_PREFIX_BYTES_MAX];
    } of[WIRE_KEPT_PREFIXES_MAX];
};

static inline kv_slice wire_kept_slice(const struct wire_kept_prefix *prefix)
{
    return kv_slice_of(prefix->bytes, prefix->size);
}

/* Return the first prefix with which the key begins, or NULL. */
const struct wire_kept_prefix *wire_kept_find(const struct wire_kept_prefixes *kept, kv_slice key);

/* Partitions keep the changes under these prefixes, which do not nest [history.md, H5]. */
#define WIRE_HISTORY_AGE_MS_MAX (UINT64_C(1000) * UINT32_MAX)
struct wire_histories {
    uint64_t revision; /* counts their changes, also across a restore; a map with 0 has none */
    uint32_t count;
    struct wire_history {
        struct wire_kept_prefix prefix;
        uint64_t id; /* the revision that began it; a new id discards what was kept */
        uint64_t age_ms, bytes_max; /* for each partition */
    } of[WIRE_KEPT_PREFIXES_MAX];
};

/* Return the history with whose prefix the key begins, or NULL. */
const struct wire_history *wire_history_find(const struct wire_histories *all, kv_slice key);

struct wire_reader;
void wire_pack_history(struct kv_buffer *packer, const struct wire_history *history);
void wire_read_history(struct wire_reader *reader, struct wire_history *ret);
void wire_pack_histories(struct kv_buffer *packer, const struct wire_histories *all);
void wire_read_histories(struct wire_reader *reader, struct wire_histories *ret);

/* The buckets of these tags stay in the partitions that an admin has chosen [tags.md, TG1]. */
#define WIRE_PLACED_TAGS_MAX 256
struct wire_placed_tags {
    bool present; /* any has ever been set; a map without them leaves the oracle's as they are */
    uint32_t count;
    struct wire_placed_tag {
        uint16_t bucket;
        uint8_t partition;
        uint8_t size;
        uint8_t bytes[WIRE_TAG_BYTES_MAX]; /* with its braces */
    } of[WIRE_PLACED_TAGS_MAX];
};

static inline kv_slice wire_placed_slice(const struct wire_placed_tag *tag)
{
    return kv_slice_of(tag->bytes, tag->size);
}

struct wire_wanted {
    uint64_t version; /* 0: as the cluster file says; the oracle knows no nodes and members then */
    char name[WIRE_CLUSTER_NAME_BYTES_MAX + 1];
    struct wire_directory_node {
        enum wire_node_state state;
        char endpoint[WIRE_ENDPOINT_BYTES_MAX];
        char machine[WIRE_MACHINE_BYTES_MAX + 1]; /* [N9] "": it shares none */
        char zone[WIRE_MACHINE_BYTES_MAX + 1];    /* "": the node shares no zone */
    } nodes[KV_NODES_MAX + 1];
    uint32_t group_count; /* those that are not born yet, too */
    struct wire_config founders[KV_GROUPS_MAX];
    struct wire_config voters[KV_GROUPS_MAX];
    kv_group_set retired;
    struct wire_homes homes;
    enum wire_rebalance rebalance;
    enum wire_splits splits;
    struct wire_procedures procedures;
    struct wire_preferences preferences;
    struct wire_kept_prefixes kept;
    struct wire_placed_tags placed;
    struct wire_histories histories;
    struct wire_planning planning;
    struct wire_freezes freezes; /* This stays last: wire_directory_renew clears all before it. */
};

struct wire_directory {
    struct wire_wanted wanted;
    uint64_t moves;
    uint32_t founded;    /* partitions that the store began with [B0] */
    uint32_t partitions; /* 1..partitions are born */
    struct wire_homes homes;
    struct wire_members {
        kv_index index; /* up to which the log was committed; 0: they are the founders */
        struct wire_config config;
    } members[KV_GROUPS_MAX];
};

/* Return whether the planner of buckets needs samples. One partition leaves nothing to plan. */
static inline bool wire_plans_buckets(const struct wire_directory *directory)
{
    return wire_rebalance_is_of_buckets(directory->wanted.rebalance) && directory->partitions > 1;
}

/* Return whether the map has a part that needs WIRE_LEVEL_BUCKETS. */
static inline bool wire_wanted_has_planning(const struct wire_wanted *wanted)
{
    return wanted->planning.present || wire_rebalance_is_of_buckets(wanted->rebalance);
}

/* The homes that a store of so many partitions begins with. */
void wire_homes_found(struct wire_homes *homes, uint32_t founded);
uint32_t wire_homes_count(const struct wire_homes *homes, kv_group_id group);

/* Initialise the cluster map of a new store, without nodes. */
void wire_directory_found(struct wire_directory *directory, uint32_t founded);

/* Forget nodes and members, and want what is so, with the same settings: what a backup keeps
 * [N2]. */
void wire_directory_renew(struct wire_directory *directory);

/* Return whether a node is out, or is parked and has no replica left. */
bool wire_directory_is_away(const struct wire_directory *directory, kv_node_id node);

/* Take the parts of `other` that are newer. Returns whether there were any. */
bool wire_directory_merge(struct wire_directory *directory, const struct wire_directory *other);

/* Return whether `next` may take the place of `wanted`: ids and groups stay what they are, and
 * members are nodes. */
bool wire_wanted_may_follow(const struct wire_wanted *wanted, const struct wire_wanted *next);

/* [TG1] Forget the placed tags whose partition does not serve, and want the bucket of each other
 * one in its partition. Returns whether a wanted home has changed. */
bool wire_wanted_follow_tags(struct wire_wanted *wanted);

/* Spread the wanted homes evenly over the partitions that are not retired, of which there is one at
 * least; as few as possible change, and none of a placed tag whose partition serves. Unless a
 * partition is empty, the buckets whose homes the planner has chosen go last. */
void wire_wanted_even(struct wire_wanted *wanted);

/* Append at most WIRE_DIRECTORY_BYTES_MAX. STATUS_CORRUPT: *ret is undefined. */
void wire_directory_encode(const struct wire_directory *directory, struct kv_buffer *ret);
KV_MUST_CHECK enum status wire_directory_decode(kv_slice bytes, struct wire_directory *ret);

#endif
