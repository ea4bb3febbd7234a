/* SPDX-License-Identifier: Apache-2.0 */
/* directory: see the header. As msgpack, one behind the other:
 *
 *   moves  founded  partitions  homes  version  name  retired  rebalance  wanted homes
 *   [[id, state, endpoint, machine, zone] ...]  [[founders, voters, members, index] ...]
 *     tags  [name, hash ...]  [tag, mode ...]        unless that and the next lines are zero
 *     [group, leader preference ...]                 if there ever was one; else nil, or nothing
 *     splits                                         if it was ever set
 *     [kept prefix ...]                              if there ever was one; else nil, or nothing
 *     [tag, bucket, partition ...]                   if a tag was ever placed; else nil, or nothing
 *     histories                                      if one was ever kept; else nil, or nothing
 *     freezes                                        if one was ever frozen; else nil, or nothing
 *     rebalance  planning                            if buckets were ever planned
 *
 * A node's empty labels are left out from the end. Homes are a byte for each bucket; none if they
 * are those of the founding. A configuration is nil where it is not known. The first `rebalance`
 * is OFF in the modes of buckets, which programs of 0.13 do not know. */
#include "multicast/wire/directory.h"

#include <stddef.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/wire/codec_internal.h"
#include "multicast/wire/zones.h"

enum { NODE_FIELDS = 3, GROUP_FIELDS = 4, PLACED_FIELDS = 3 };

void wire_homes_found(struct wire_homes *homes, uint32_t founded)
{
    homes->tags = false;
    for (uint32_t bucket = 0; bucket < founded; bucket++) {
        homes->of[bucket] = (uint8_t)(1 + bucket);
    }
    for (uint32_t done = founded; done > 0 && done < KV_BUCKETS; done *= 2) {
        memcpy(homes->of + done, homes->of, MIN(done, KV_BUCKETS - done));
    }
}

uint32_t wire_homes_count(const struct wire_homes *homes, kv_group_id group)
{
    uint32_t count = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        count += homes->of[bucket] == group.value;
    }
    return count;
}

bool wire_wanted_follow_tags(struct wire_wanted *wanted)
{
    struct wire_placed_tags *placed = &wanted->placed;
    uint32_t count = 0;
    bool has_changed = false;
    for (uint32_t i = 0; i < placed->count; i++) {
        const struct wire_placed_tag tag = placed->of[i];
        if (tag.partition < wanted->group_count &&
            !kv_group_set_has(wanted->retired, (kv_group_id){tag.partition})) {
            has_changed |= wanted->homes.of[tag.bucket] != tag.partition;
            wanted->homes.of[tag.bucket] = tag.partition;
            placed->of[count++] = tag;
        }
    }
    placed->count = count;
    return has_changed;
}

static void want_what_is(struct wire_directory *directory)
{
    struct wire_wanted *wanted = &directory->wanted;
    wanted->group_count = directory->partitions + 1;
    wanted->homes = directory->homes;
    kv_group_set retired =
        kv_group_set_without(kv_group_set_up_to(directory->partitions), KV_GROUP_ORACLE);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS && retired.bits != 0; bucket++) {
        retired = kv_group_set_without(retired, (kv_group_id){wanted->homes.of[bucket]});
    }
    wanted->retired = retired;
    (void)wire_wanted_follow_tags(wanted);
}

void wire_directory_found(struct wire_directory *directory, uint32_t founded)
{
    memset(directory, 0, sizeof *directory);
    directory->founded = directory->partitions = founded;
    wire_homes_found(&directory->homes, founded);
    want_what_is(directory);
}

static bool has_prefix(kv_slice key, const struct wire_kept_prefix *prefix)
{
    return key.size >= prefix->size &&
           kv_slice_equal(kv_slice_of(key.data, prefix->size), wire_kept_slice(prefix));
}

const struct wire_history *wire_history_find(const struct wire_histories *all, kv_slice key)
{
    for (uint32_t i = 0; i < all->count; i++) {
        if (has_prefix(key, &all->of[i].prefix)) {
            return &all->of[i];
        }
    }
    return NULL;
}

const struct wire_kept_prefix *wire_kept_find(const struct wire_kept_prefixes *kept, kv_slice key)
{
    for (const struct wire_kept_prefix *prefix = kept->of; prefix < kept->of + kept->count;
         prefix++) {
        if (has_prefix(key, prefix)) {
            return prefix;
        }
    }
    return NULL;
}

void wire_directory_renew(struct wire_directory *directory)
{
    const struct wire_procedures procedures = directory->wanted.procedures;
    const struct wire_preferences preferences = directory->wanted.preferences;
    const enum wire_rebalance rebalance = directory->wanted.rebalance;
    const bool rebalances = rebalance == WIRE_REBALANCE_KEYS || rebalance == WIRE_REBALANCE_BUCKETS;
    const bool has_planning = wire_wanted_has_planning(&directory->wanted);
    const enum wire_splits splits = directory->wanted.splits;
    const struct wire_kept_prefixes kept = directory->wanted.kept;
    const struct wire_placed_tags placed = directory->wanted.placed;
    const struct wire_histories histories = directory->wanted.histories;
    memset(&directory->wanted, 0, offsetof(struct wire_wanted, freezes));
    directory->wanted.freezes.hold_ms = 0;
    directory->wanted.histories = histories;
    directory->wanted.placed = placed;
    directory->wanted.splits = splits;
    directory->wanted.kept = kept;
    directory->wanted.rebalance = rebalances ? rebalance : WIRE_REBALANCE_OFF;
    directory->wanted.planning.present = has_planning;
    /* This makes it newer than the copies from a cluster file. */
    directory->moves += rebalances || has_planning || kept.present || histories.revision != 0 ||
                        directory->wanted.freezes.revision != 0;
    directory->wanted.procedures = procedures;
    directory->wanted.preferences = preferences;
    want_what_is(directory);
}

bool wire_directory_is_away(const struct wire_directory *directory, kv_node_id node)
{
    const enum wire_node_state state = directory->wanted.nodes[node.value].state;
    bool empty = state == WIRE_NODE_PARKED;
    for (uint32_t g = 0; g < directory->wanted.group_count && empty; g++) {
        empty = wire_config_find(&directory->members[g].config, node) == NULL;
    }
    return empty || state == WIRE_NODE_OUT;
}

/* Facts from the oracle override those from a cluster file. */
static bool merge_facts(struct wire_directory *directory, const struct wire_directory *other)
{
    const bool guessed = directory->moves == 0 && directory->wanted.version == 0;
    if (other->moves <= directory->moves && !(guessed && other->wanted.version > 0)) {
        return false;
    }
    directory->moves = other->moves;
    directory->founded = other->founded;
    directory->homes = other->homes;
    if (guessed || other->partitions > directory->partitions) {
        directory->partitions = other->partitions;
    }
    if (directory->wanted.version == 0) {
        directory->wanted.placed = other->wanted.placed;
        want_what_is(directory);
        /* A backup carries these settings. */
        directory->wanted.procedures = other->wanted.procedures;
        directory->wanted.rebalance = other->wanted.rebalance;
        directory->wanted.planning = other->wanted.planning;
        directory->wanted.splits = other->wanted.splits;
        directory->wanted.kept = other->wanted.kept;
        directory->wanted.histories = other->wanted.histories;
        directory->wanted.freezes = other->wanted.freezes;
        directory->wanted.preferences = other->wanted.preferences;
    }
    return true;
}

bool wire_directory_merge(struct wire_directory *directory, const struct wire_directory *other)
{
    bool newer = merge_facts(directory, other);
    if (other->wanted.version > directory->wanted.version) {
        directory->wanted = other->wanted;
        newer = true;
    }
    for (uint32_t g = 0; g < directory->wanted.group_count; g++) {
        struct wire_members *members = &directory->members[g];
        if (other->members[g].index.value > members->index.value) {
            *members = other->members[g];
            newer = true;
        } else if (members->index.value == 0) {
            members->config = directory->wanted.founders[g];
        }
    }
    return newer;
}

static bool state_may_follow(enum wire_node_state state, enum wire_node_state next)
{
    return state == WIRE_NODE_OUT ? next == WIRE_NODE_OUT
                                  : state == WIRE_NODE_NONE || next != WIRE_NODE_NONE;
}

bool wire_wanted_may_follow(const struct wire_wanted *wanted, const struct wire_wanted *next)
{
    bool may = next->group_count >= wanted->group_count;
    for (uint32_t id = 1; id <= KV_NODES_MAX; id++) {
        may = may && state_may_follow(wanted->nodes[id].state, next->nodes[id].state);
    }
    for (uint32_t g = 0; g < next->group_count; g++) {
        const struct wire_config *voters = &next->voters[g];
        may = may && voters->count > 0 && next->founders[g].count > 0 &&
              (wanted->founders[g].count == 0 ||
               wire_config_alike(&wanted->founders[g], &next->founders[g]));
        for (uint32_t i = 0; i < voters->count; i++) {
            may = may && voters->members[i].voter &&
                  next->nodes[voters->members[i].node.value].state == WIRE_NODE_IN;
        }
    }
    return may;
}

void wire_wanted_even(struct wire_wanted *wanted)
{
    int excess[KV_GROUPS_MAX] = {0};
    int buckets = KV_BUCKETS;
    kv_group_set serving = {kv_group_set_up_to(wanted->group_count - 1).bits &
                            ~wanted->retired.bits};
    serving = kv_group_set_without(serving, KV_GROUP_ORACLE);
    KV_ASSERT(serving.bits != 0);
    bool is_placed[KV_BUCKETS] = {false};
    (void)wire_wanted_follow_tags(wanted);
    for (uint32_t i = 0; i < wanted->placed.count; i++) {
        is_placed[wanted->placed.of[i].bucket] = true;
    }
    bool has_empty = false;
    for (int left = kv_group_set_count(serving); left > 0; left--) {
        const int share = (buckets + left - 1) / left;
        const kv_group_id group = kv_group_set_take(&serving);
        has_empty = has_empty || wire_homes_count(&wanted->homes, group) == 0;
        excess[group.value] = -share;
        buckets -= share;
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        excess[wanted->homes.of[bucket]]++;
    }
    uint8_t to = 0;
    /* [planner.md, PB8] The first of two passes spares the planner's buckets. A new partition
     * needs its share of those too, because they are the busy ones. */
    for (uint32_t i = has_empty ? KV_BUCKETS : 0; i < 2 * KV_BUCKETS; i++) {
        const uint32_t bucket = i % KV_BUCKETS;
        const bool is_spared = i < KV_BUCKETS && wire_planning_has(&wanted->planning, bucket);
        uint8_t *home = &wanted->homes.of[bucket];
        if (excess[*home] > 0 && !is_placed[bucket] && !is_spared) {
            do {
                to = (uint8_t)((to + 1) % KV_GROUPS_MAX);
            } while (excess[to] >= 0); /* the sum is 0, so some partition lacks one */
            excess[*home]--;
            excess[to]++;
            *home = to;
        }
    }
}

/* ---- Bytes ---- */

static void pack_homes(struct kv_buffer *ret, const struct wire_homes *homes,
                       const struct wire_homes *first)
{
    const bool same = memcmp(homes->of, first->of, sizeof homes->of) == 0;
    wire_pack_bytes(ret, kv_slice_of(homes->of, same ? 0 : KV_BUCKETS));
}

static void pack_members(struct kv_buffer *ret, const struct wire_config *config)
{
    if (config->count == 0) {
        wire_pack_nil(ret);
    } else {
        wire_pack_config(ret, config);
    }
}

static void pack_procedures(struct kv_buffer *ret, bool tags,
                            const struct wire_procedures *procedures)
{
    wire_pack_bool(ret, tags);
    wire_pack_array(ret, 2 * procedures->module_count);
    for (uint32_t i = 0; i < procedures->module_count; i++) {
        wire_pack_text(ret, kv_slice_of_text(procedures->modules[i].name));
        wire_pack_uint(ret, procedures->modules[i].hash);
    }
    wire_pack_array(ret, 2 * procedures->mode_count);
    for (uint32_t i = 0; i < procedures->mode_count; i++) {
        wire_pack_text(ret, kv_slice_of_text(procedures->modes[i].tag));
        wire_pack_uint(ret, procedures->modes[i].mode);
    }
}

static void pack_preferences(struct kv_buffer *ret, const struct wire_preferences *preferences)
{
    uint32_t count = 0;
    for (uint32_t g = 0; g <= WIRE_PREFERENCE_OF_ALL; g++) {
        count += preferences->of[g][0] != '\0';
    }
    wire_pack_array(ret, 2 * count);
    for (uint32_t g = 0; g <= WIRE_PREFERENCE_OF_ALL; g++) {
        if (preferences->of[g][0] != '\0') {
            wire_pack_uint(ret, g);
            wire_pack_text(ret, kv_slice_of_text(preferences->of[g]));
        }
    }
}

static void pack_node(struct kv_buffer *ret, uint32_t id, const struct wire_directory_node *node)
{
    const uint32_t labels = node->zone[0] != '\0' ? 2 : node->machine[0] != '\0';
    wire_pack_array(ret, NODE_FIELDS + labels);
    wire_pack_uint(ret, id);
    wire_pack_uint(ret, node->state);
    wire_pack_text(ret, kv_slice_of_text(node->endpoint));
    if (labels >= 1) {
        wire_pack_text(ret, kv_slice_of_text(node->machine));
    }
    if (labels == 2) {
        wire_pack_text(ret, kv_slice_of_text(node->zone));
    }
}

static void pack_placed(struct kv_buffer *ret, const struct wire_placed_tags *placed)
{
    wire_pack_array(ret, PLACED_FIELDS * placed->count);
    for (uint32_t i = 0; i < placed->count; i++) {
        wire_pack_bytes(ret, wire_placed_slice(&placed->of[i]));
        wire_pack_uint(ret, placed->of[i].bucket);
        wire_pack_uint(ret, placed->of[i].partition);
    }
}

void wire_pack_history(struct kv_buffer *packer, const struct wire_history *history)
{
    wire_pack_bytes(packer, wire_kept_slice(&history->prefix));
    wire_pack_uint(packer, history->id);
    wire_pack_uint(packer, history->age_ms);
    wire_pack_uint(packer, history->bytes_max);
}

void wire_pack_histories(struct kv_buffer *packer, const struct wire_histories *all)
{
    wire_pack_uint(packer, all->revision);
    wire_pack_uint(packer, all->count);
    for (uint32_t i = 0; i < all->count; i++) {
        wire_pack_history(packer, &all->of[i]);
    }
}

/* Each part is left out unless it or a later one is in use, so that older programs can read. */
static void pack_settings(const struct wire_directory *directory, struct kv_buffer *ret)
{
    const struct wire_wanted *wanted = &directory->wanted;
    const bool has_freezes = wanted->freezes.revision != 0 || wire_wanted_has_planning(wanted);
    const bool has_placed =
        wanted->placed.present || wanted->histories.revision != 0 || has_freezes;
    const bool has_splits =
        wanted->splits != WIRE_SPLITS_UNSET || wanted->kept.present || has_placed;
    if (directory->homes.tags || wanted->preferences.present || has_splits ||
        wanted->procedures.module_count + wanted->procedures.mode_count > 0) {
        pack_procedures(ret, directory->homes.tags, &wanted->procedures);
    }
    if (wanted->preferences.present) {
        pack_preferences(ret, &wanted->preferences);
    } else if (has_splits) {
        wire_pack_nil(ret);
    }
    if (has_splits) {
        wire_pack_uint(ret, wanted->splits);
    }
    if (wanted->kept.present) {
        wire_pack_array(ret, wanted->kept.count);
        for (uint32_t i = 0; i < wanted->kept.count; i++) {
            wire_pack_bytes(ret, wire_kept_slice(&wanted->kept.of[i]));
        }
    } else if (has_placed) {
        wire_pack_nil(ret);
    }
    if (wanted->placed.present) {
        pack_placed(ret, &wanted->placed);
    } else if (has_placed) {
        wire_pack_nil(ret);
    }
    if (wanted->histories.revision != 0) {
        wire_pack_histories(ret, &wanted->histories);
    } else if (has_freezes) {
        wire_pack_nil(ret);
    }
    if (wanted->freezes.revision != 0) {
        wire_pack_freezes(ret, &wanted->freezes);
    } else if (has_freezes) {
        wire_pack_nil(ret);
    }
    if (wire_wanted_has_planning(wanted)) {
        wire_pack_uint(ret, wanted->rebalance);
        wire_pack_planning(ret, &wanted->planning);
    }
}

void wire_directory_encode(const struct wire_directory *directory, struct kv_buffer *ret)
{
    const struct wire_wanted *wanted = &directory->wanted;
    struct wire_homes first;
    uint32_t nodes = 0;
    wire_homes_found(&first, directory->founded);
    wire_pack_uint(ret, directory->moves);
    wire_pack_uint(ret, directory->founded);
    wire_pack_uint(ret, directory->partitions);
    pack_homes(ret, &directory->homes, &first);
    wire_pack_uint(ret, wanted->version);
    wire_pack_text(ret, kv_slice_of_text(wanted->name));
    wire_pack_uint(ret, wanted->retired.bits);
    wire_pack_uint(ret, wire_rebalance_is_of_keys(wanted->rebalance) ? wanted->rebalance
                                                                     : WIRE_REBALANCE_OFF);
    pack_homes(ret, &wanted->homes, &first);
    for (uint32_t id = 1; id <= KV_NODES_MAX; id++) {
        nodes += wanted->nodes[id].state != WIRE_NODE_NONE;
    }
    wire_pack_array(ret, nodes);
    for (uint32_t id = 1; id <= KV_NODES_MAX; id++) {
        if (wanted->nodes[id].state != WIRE_NODE_NONE) {
            pack_node(ret, id, &wanted->nodes[id]);
        }
    }
    wire_pack_array(ret, wanted->group_count);
    for (uint32_t g = 0; g < wanted->group_count; g++) {
        wire_pack_array(ret, GROUP_FIELDS);
        pack_members(ret, &wanted->founders[g]);
        pack_members(ret, &wanted->voters[g]);
        pack_members(ret, &directory->members[g].config);
        wire_pack_uint(ret, directory->members[g].index.value);
    }
    pack_settings(directory, ret);
}

static void read_homes(struct wire_reader *reader, struct wire_homes *ret)
{
    const kv_slice bytes = wire_read_bytes(reader, KV_BUCKETS);
    if (bytes.size == KV_BUCKETS) {
        memcpy(ret->of, bytes.data, KV_BUCKETS);
    } else {
        wire_reader_require(reader, bytes.size == 0);
    }
}

static void read_name(struct wire_reader *reader, char *ret, size_t size)
{
    const kv_slice text = wire_read_text(reader, size - 1);
    if (text.size > 0) {
        memcpy(ret, text.data, text.size);
    }
    ret[text.size] = '\0';
    kv_text_tame(ret);
}

static void read_members(struct wire_reader *reader, struct wire_config *ret)
{
    if (!wire_read_nil(reader)) {
        wire_read_config(reader, ret);
    }
}

static void read_procedures(struct wire_reader *reader, struct wire_procedures *ret)
{
    ret->module_count = wire_read_array(reader, 2 * WIRE_MODULES_MAX) / 2;
    for (uint32_t i = 0; i < ret->module_count; i++) {
        read_name(reader, ret->modules[i].name, sizeof ret->modules[i].name);
        ret->modules[i].hash = wire_read_u64(reader);
    }
    ret->mode_count = wire_read_array(reader, 2 * WIRE_MODES_MAX) / 2;
    for (uint32_t i = 0; i < ret->mode_count; i++) {
        read_name(reader, ret->modes[i].tag, sizeof ret->modes[i].tag);
        ret->modes[i].mode = wire_read_choice(reader, TURNS_ORDER, TURNS_VERIFY);
    }
}

static void read_preferences(struct wire_reader *reader, struct wire_preferences *ret)
{
    ret->present = true;
    const uint32_t fields = wire_read_array(reader, 2 * (WIRE_PREFERENCE_OF_ALL + 1));
    for (uint32_t i = 0; i < fields / 2; i++) {
        const uint64_t group = wire_read_uint(reader, WIRE_PREFERENCE_OF_ALL);
        read_name(reader, ret->of[group], sizeof ret->of[group]);
    }
}

static void read_prefix(struct wire_reader *reader, struct wire_kept_prefix *ret)
{
    const kv_slice prefix = wire_read_bytes(reader, WIRE_KEPT_PREFIX_BYTES_MAX);
    ret->size = (uint8_t)prefix.size;
    if (prefix.size > 0) {
        memcpy(ret->bytes, prefix.data, prefix.size);
    }
}

void wire_read_history(struct wire_reader *reader, struct wire_history *ret)
{
    read_prefix(reader, &ret->prefix);
    ret->id = wire_read_u64(reader);
    ret->age_ms = wire_read_uint(reader, WIRE_HISTORY_AGE_MS_MAX);
    ret->bytes_max = wire_read_u64(reader);
}

void wire_read_histories(struct wire_reader *reader, struct wire_histories *ret)
{
    ret->revision = wire_read_u64(reader);
    ret->count = (uint32_t)wire_read_uint(reader, WIRE_KEPT_PREFIXES_MAX);
    wire_reader_require(reader, ret->revision != 0);
    for (uint32_t i = 0; i < ret->count; i++) {
        wire_read_history(reader, &ret->of[i]);
        wire_reader_require(reader, ret->of[i].id != 0);
    }
}

static void read_kept(struct wire_reader *reader, struct wire_kept_prefixes *ret)
{
    ret->present = true;
    ret->count = wire_read_array(reader, WIRE_KEPT_PREFIXES_MAX);
    for (uint32_t i = 0; i < ret->count; i++) {
        read_prefix(reader, &ret->of[i]);
    }
}

static void read_placed(struct wire_reader *reader, struct wire_placed_tags *ret)
{
    ret->present = true;
    ret->count = wire_read_array(reader, PLACED_FIELDS * WIRE_PLACED_TAGS_MAX) / PLACED_FIELDS;
    for (struct wire_placed_tag *tag = ret->of; tag < ret->of + ret->count; tag++) {
        const kv_slice name = wire_read_bytes(reader, WIRE_TAG_BYTES_MAX);
        tag->size = (uint8_t)name.size;
        if (name.size > 0) {
            memcpy(tag->bytes, name.data, name.size);
        }
        tag->bucket = (uint16_t)wire_read_uint(reader, KV_BUCKETS - 1);
        tag->partition = (uint8_t)wire_read_choice(reader, 1, KV_GROUPS_MAX - 1);
    }
}

static void read_after_splits(struct wire_reader *reader, struct wire_wanted *ret)
{
    if (!wire_read_nil(reader)) {
        read_kept(reader, &ret->kept);
    }
    if (ret->kept.present && wire_reader_rest(reader) == 0) {
        return;
    }
    if (!wire_read_nil(reader)) {
        read_placed(reader, &ret->placed);
    }
    if (ret->placed.present && wire_reader_rest(reader) == 0) {
        return;
    }
    if (!wire_read_nil(reader)) {
        wire_read_histories(reader, &ret->histories);
    }
    if (ret->histories.revision != 0 && wire_reader_rest(reader) == 0) {
        return;
    }
    if (!wire_read_nil(reader)) {
        wire_read_freezes(reader, &ret->freezes);
        wire_reader_require(reader, ret->freezes.revision != 0);
    }
    if (ret->freezes.revision == 0 || wire_reader_rest(reader) > 0) {
        ret->rebalance = wire_read_choice(reader, WIRE_REBALANCE_OFF, WIRE_REBALANCE_BUCKETS);
        wire_read_planning(reader, &ret->planning);
    }
}

static void read_node(struct wire_reader *reader, struct wire_wanted *ret)
{
    const uint32_t fields = wire_read_array(reader, NODE_FIELDS + 2);
    wire_reader_require(reader, fields >= NODE_FIELDS);
    struct wire_directory_node *node = &ret->nodes[wire_read_some_node(reader).value];
    node->state = wire_read_choice(reader, WIRE_NODE_IN, WIRE_NODE_PARKED);
    read_name(reader, node->endpoint, sizeof node->endpoint);
    const bool has_zone = fields == NODE_FIELDS + 2;
    if (fields > NODE_FIELDS) {
        read_name(reader, node->machine, sizeof node->machine);
        wire_reader_require(reader, wire_is_machine(node->machine) ||
                                        (has_zone && node->machine[0] == '\0'));
    }
    if (has_zone) {
        read_name(reader, node->zone, sizeof node->zone);
        wire_reader_require(reader, wire_is_zone(node->zone));
    }
}

static bool are_partitions(const struct wire_homes *homes, uint32_t group_count)
{
    uint32_t strays = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        strays += homes->of[bucket] == 0 || homes->of[bucket] >= group_count;
    }
    return strays == 0;
}

enum status wire_directory_decode(kv_slice bytes, struct wire_directory *ret)
{
    struct wire_reader reader = wire_reader_of(bytes);
    struct wire_wanted *wanted = &ret->wanted;
    const uint64_t moves = wire_read_u64(&reader);
    const uint32_t founded = wire_read_group(&reader).value;
    if (founded == 0) {
        return STATUS_CORRUPT;
    }
    wire_directory_found(ret, founded);
    ret->moves = moves;
    ret->partitions = wire_read_choice(&reader, founded, KV_GROUPS_MAX - 1);
    read_homes(&reader, &ret->homes);
    wanted->version = wire_read_u64(&reader);
    read_name(&reader, wanted->name, sizeof wanted->name);
    wanted->retired.bits = wire_read_u64(&reader);
    wanted->rebalance = wire_read_choice(&reader, WIRE_REBALANCE_OFF, WIRE_REBALANCE_KEYS);
    read_homes(&reader, &wanted->homes);
    for (uint32_t left = wire_read_array(&reader, KV_NODES_MAX); left > 0; left--) {
        read_node(&reader, wanted);
    }
    wanted->group_count = wire_read_array(&reader, KV_GROUPS_MAX);
    for (uint32_t g = 0; g < wanted->group_count; g++) {
        wire_read_arity(&reader, GROUP_FIELDS);
        read_members(&reader, &wanted->founders[g]);
        read_members(&reader, &wanted->voters[g]);
        read_members(&reader, &ret->members[g].config);
        ret->members[g].index.value = wire_read_u64(&reader);
    }
    if (wire_reader_rest(&reader) > 0) {
        ret->homes.tags = wire_read_bool(&reader);
        read_procedures(&reader, &wanted->procedures);
    }
    const bool is_skipped = wire_reader_rest(&reader) > 0 && wire_read_nil(&reader);
    if (!is_skipped && wire_reader_rest(&reader) > 0) {
        read_preferences(&reader, &wanted->preferences);
    }
    if (is_skipped || wire_reader_rest(&reader) > 0) {
        wanted->splits = wire_read_choice(&reader, WIRE_SPLITS_UNSET, WIRE_SPLITS_ON);
        if (wanted->splits == WIRE_SPLITS_UNSET || wire_reader_rest(&reader) > 0) {
            read_after_splits(&reader, wanted);
        }
    }
    const bool sound = wire_reader_finish(&reader) == STATUS_OK &&
                       ret->partitions < wanted->group_count &&
                       are_partitions(&ret->homes, wanted->group_count) &&
                       are_partitions(&wanted->homes, wanted->group_count) &&
                       !kv_group_set_has(wanted->retired, (kv_group_id){wanted->homes.of[0]});
    return sound ? STATUS_OK : STATUS_CORRUPT;
}
