/* SPDX-License-Identifier: Apache-2.0 */
/* Labels and leader preferences in the cluster map. */
#include <string.h>

#include "multicast/wire/codec.h"
#include "multicast/wire/zones.h"
#include "tests/support/cases.h"

static struct wire_directory map, other;

/* Nodes 1 to 4 are in the zones a, b, c and a. */
static struct wire_wanted *begin(void)
{
    wire_directory_found(&map, 2);
    for (uint32_t id = 1; id <= 4; id++) {
        map.wanted.nodes[id].state = WIRE_NODE_IN;
        map.wanted.nodes[id].zone[0] = "abca"[id - 1];
    }
    return &map.wanted;
}

static void prefer(uint32_t group, const char *text)
{
    kv_slice unknown;
    map.wanted.preferences.present = true;
    assert_true(
        wire_preference_read(&map.wanted, text, map.wanted.preferences.of[group], &unknown));
}

static uint32_t rank(uint16_t group, uint16_t node)
{
    return wire_preference_rank(&map.wanted, (kv_group_id){group}, (kv_node_id){node});
}

static size_t recode(void)
{
    struct kv_buffer bytes = {0};
    wire_directory_encode(&map, &bytes);
    assert_int_equal(wire_directory_decode(kv_buffer_slice(&bytes), &other), STATUS_OK);
    const size_t size = bytes.size;
    kv_buffer_close(&bytes);
    return size;
}

CASE(a_preference_is_read_as_people_type_it)
{
    static const char *const forms[][2] = {{"a", "a"},  {" a , b\t3 ", "a,b 3"}, {",a,,b,", "a,b"},
                                           {"any", ""}, {"b any", "b"},          {"", ""}};
    begin();
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        prefer(1, forms[i][0]);
        assert_string_equal(map.wanted.preferences.of[1], forms[i][1]);
    }
}

CASE(an_unknown_place_is_named)
{
    static const char *const forms[][2] = {
        {"a d", "d"}, {"5", "5"}, {"any a", "any"}, {"A", "A"}, {"4294967297", "4294967297"}};
    char stored[WIRE_PREFERENCE_BYTES_MAX + 1];
    kv_slice unknown;
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        assert_false(wire_preference_read(begin(), forms[i][0], stored, &unknown));
        assert_true(kv_slice_equal(unknown, kv_slice_of_text(forms[i][1])));
    }
    char many[4 * WIRE_PREFERENCE_BYTES_MAX] = "";
    for (size_t i = 0; i + 1 < sizeof many; i++) {
        many[i] = "a "[i % 2];
    }
    assert_false(wire_preference_read(begin(), many, stored, &unknown));
    assert_int_equal(unknown.size, 0);
}

CASE(a_groups_own_choices_come_before_those_for_all)
{
    begin();
    prefer(WIRE_PREFERENCE_OF_ALL, "a,b");
    prefer(2, "4 c");
    assert_int_equal(rank(1, 1), rank(1, 2));
    assert_int_equal(rank(1, 1), rank(1, 4));
    assert_int_equal(rank(1, 3), WIRE_RANK_UNNAMED);
    assert_true(rank(2, 4) < rank(2, 3) && rank(2, 3) < rank(2, 1) &&
                rank(2, 1) < WIRE_RANK_UNNAMED);
}

CASE(a_shared_zone_weighs_more_than_any_shared_machines)
{
    const uint32_t zone = wire_crowding((struct wire_site){"a", "x"}, (struct wire_site){"a", "y"});
    const uint32_t machine =
        wire_crowding((struct wire_site){"", "x"}, (struct wire_site){"", "x"});
    assert_true(machine > 0 && zone > (KV_MEMBERS_MAX - 1) * machine);
    assert_int_equal(wire_crowding((struct wire_site){"a", "x"}, (struct wire_site){"b", "x"}), 0);
    assert_int_equal(wire_crowding((struct wire_site){"", ""}, (struct wire_site){"", ""}), 0);
}

CASE(what_a_logged_map_of_an_earlier_release_lacks_survives_it)
{
    begin();
    prefer(1, "b");
    (void)recode();
    memset(&other.wanted.preferences, 0, sizeof other.wanted.preferences);
    other.wanted.nodes[3].zone[0] = '\0';
    wire_wanted_inherit(&other.wanted, &map.wanted);
    assert_string_equal(other.wanted.nodes[3].zone, "c");
    assert_string_equal(other.wanted.preferences.of[1], "b");

    prefer(1, "any"); /* but a removal is no omission */
    wire_wanted_inherit(&map.wanted, &other.wanted);
    (void)recode();
    assert_true(other.wanted.preferences.present);
    assert_string_equal(other.wanted.preferences.of[1], "");
}

static void fill(char *text, size_t size)
{
    memset(text, 'x', size - 1);
    text[size - 1] = '\0';
}

CASE(the_largest_map_fits_its_limit)
{
    struct wire_wanted *wanted = begin();
    struct wire_config most = {.count = KV_MEMBERS_MAX};
    for (uint16_t i = 0; i < KV_MEMBERS_MAX; i++) {
        most.members[i] = (struct wire_config_member){{(uint16_t)(KV_NODES_MAX - i)}, true};
    }
    for (uint32_t id = 1; id <= KV_NODES_MAX; id++) {
        wanted->nodes[id].state = WIRE_NODE_IN;
        fill(wanted->nodes[id].endpoint, sizeof wanted->nodes[id].endpoint);
        fill(wanted->nodes[id].machine, sizeof wanted->nodes[id].machine);
        fill(wanted->nodes[id].zone, sizeof wanted->nodes[id].zone);
    }
    wanted->group_count = KV_GROUPS_MAX;
    wanted->preferences.present = true;
    fill(wanted->preferences.of[WIRE_PREFERENCE_OF_ALL], WIRE_PREFERENCE_BYTES_MAX + 1);
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        wanted->founders[g] = wanted->voters[g] = most;
        map.members[g] = (struct wire_members){{UINT64_MAX}, most};
        fill(wanted->preferences.of[g], sizeof wanted->preferences.of[g]);
    }
    wanted->procedures.module_count = WIRE_MODULES_MAX;
    wanted->procedures.mode_count = WIRE_MODES_MAX;
    for (uint32_t i = 0; i < WIRE_MODULES_MAX; i++) {
        fill(wanted->procedures.modules[i].name, sizeof wanted->procedures.modules[i].name);
        wanted->procedures.modules[i].hash = UINT64_MAX;
    }
    for (uint32_t i = 0; i < WIRE_MODES_MAX; i++) {
        fill(wanted->procedures.modes[i].tag, sizeof wanted->procedures.modes[i].tag);
        wanted->procedures.modes[i].mode = TURNS_VERIFY;
    }
    wanted->kept = (struct wire_kept_prefixes){.present = true, .count = WIRE_KEPT_PREFIXES_MAX};
    for (uint32_t i = 0; i < WIRE_KEPT_PREFIXES_MAX; i++) {
        wanted->kept.of[i].size = WIRE_KEPT_PREFIX_BYTES_MAX;
    }
    wanted->placed = (struct wire_placed_tags){.present = true, .count = WIRE_PLACED_TAGS_MAX};
    for (uint32_t i = 0; i < WIRE_PLACED_TAGS_MAX; i++) {
        wanted->placed.of[i] = (struct wire_placed_tag){
            .bucket = KV_BUCKETS - 1, .partition = 1, .size = WIRE_TAG_BYTES_MAX};
    }
    map.homes.of[0] = wanted->homes.of[0] = 2;
    wanted->rebalance = WIRE_REBALANCE_BUCKETS;
    wanted->freezes.revision = UINT64_MAX;
    for (uint32_t i = 0; i < WIRE_FREEZES_MAX; i++) {
        const uint8_t prefix[WIRE_FREEZE_PREFIX_BYTES_MAX] = {(uint8_t)i};
        assert_true(wire_freezes_set(&wanted->freezes, kv_slice_of(prefix, sizeof prefix),
                                     WIRE_FREEZE_ALL));
    }
    assert_in_range(recode(), 1, WIRE_DIRECTORY_BYTES_MAX - 1024 /* for its file's frame */);
}

/* [planner.md, PB1] `other` stands for a map from a kvctl of 0.13, which gets none of this part. */
CASE(the_planner_of_buckets_survives_a_map_that_omits_it_and_a_restore)
{
    struct wire_wanted *wanted = begin();
    wanted->rebalance = WIRE_REBALANCE_BUCKETS;
    wanted->planning = (struct wire_planning){.present = true,
                                              .revision = 3,
                                              .plans = 2,
                                              .moved = 5,
                                              .last = {WIRE_PLAN_LOAD, .rows = 9}};
    wire_planning_set(&wanted->planning, 7, true);
    wire_planning_set(&wanted->planning, 8, true);
    (void)recode();
    assert_int_equal(other.wanted.rebalance, WIRE_REBALANCE_BUCKETS);
    assert_true(other.wanted.planning.last.rows == 9 && other.wanted.planning.moved == 5);
    for (enum wire_rebalance mode = WIRE_REBALANCE_OFF; mode <= WIRE_REBALANCE_KEYS; mode++) {
        other.wanted = *wanted;
        other.wanted.rebalance = mode;
        other.wanted.planning = (struct wire_planning){0};
        other.wanted.homes.of[8] = 2;
        wire_wanted_inherit(&other.wanted, wanted);
        assert_int_equal(other.wanted.rebalance,
                         mode == WIRE_REBALANCE_KEYS ? mode : WIRE_REBALANCE_BUCKETS);
        assert_int_equal(other.wanted.version, mode == WIRE_REBALANCE_KEYS_DRY);
        assert_true(wire_planning_has(&other.wanted.planning, 7) &&
                    !wire_planning_has(&other.wanted.planning, 8));
    }
    wire_directory_renew(&map);
    assert_true(wanted->rebalance == WIRE_REBALANCE_BUCKETS && wanted->planning.plans == 0);
}

CASE(a_placed_tag_stays_until_its_partition_retires)
{
    struct wire_wanted *wanted = begin();
    wanted->placed = (struct wire_placed_tags){true, 1, {{.partition = 2, .size = 3, "{a}"}}};
    assert_true(wire_wanted_follow_tags(wanted));
    (void)recode();
    assert_memory_equal(&other.wanted.placed, &wanted->placed, sizeof wanted->placed);
    assert_false(other.wanted.kept.present);

    /* An earlier program adds a partition, and has to learn that its map was amended. */
    other.wanted.placed = (struct wire_placed_tags){0};
    other.wanted.group_count++;
    wire_wanted_even(&other.wanted);
    assert_int_equal(other.wanted.homes.of[0], 3);
    wire_wanted_inherit(&other.wanted, wanted);
    assert_int_equal(other.wanted.homes.of[0], 2);
    assert_int_equal(other.wanted.version, 1);

    wire_directory_renew(&map);
    wanted->group_count++;
    wire_wanted_even(wanted);
    assert_int_equal(wanted->homes.of[0], 2);
    assert_int_equal(wire_homes_count(&wanted->homes, (kv_group_id){2}), KV_BUCKETS / 3);

    wanted->retired = kv_group_set_of((kv_group_id){2});
    wire_wanted_even(wanted);
    assert_int_equal(wanted->placed.count, 0);
    assert_int_equal(wire_homes_count(&wanted->homes, (kv_group_id){2}), 0);
}

CASE(a_welcome_tells_the_longest_round_trip_only_to_clients_that_read_it)
{
    static struct wire_message sent;
    static struct wire_message received;
    sent.kind = WIRE_MESSAGE_WELCOME;
    sent.as.welcome = (struct wire_welcome){.partitions = 1, .longest_us = 140000};
    for (int i = 0; i < 2; i++) {
        const uint16_t level = i == 0 ? WIRE_LEVEL_FIRST : WIRE_LEVEL_BASE;
        struct wire_frame_writer writer = {0};
        struct wire_frame_reader reader = {0};
        wire_frame_begin(&writer, (kv_cluster_id){1}, (kv_node_id){1}, KV_NODE_NONE);
        wire_frame_set_level(&writer, (struct wire_level){.number = level});
        assert_int_equal(wire_frame_add(&writer, &sent), STATUS_OK);
        assert_int_equal(wire_frame_open(&reader, wire_frame_finish(&writer)), STATUS_OK);
        assert_int_equal(wire_frame_next(&reader, &received), STATUS_OK);
        assert_int_equal(received.as.welcome.longest_us, level == WIRE_LEVEL_BASE ? 140000 : 0);
        wire_frame_reader_close(&reader);
        wire_frame_writer_close(&writer);
    }
}

CASE(a_ping_has_a_load_from_its_level_on)
{
    static struct wire_message sent;
    static struct wire_message received;
    sent.kind = WIRE_MESSAGE_PING;
    sent.as.ping = (struct wire_ping){.load = {.busy = 750, .is_saturated = true}, .wall_us = 7};
    sent.as.ping.hindrance = WIRE_HINDRANCE_UPGRADE;
    for (int level = WIRE_LEVEL_GREETING; level <= WIRE_VERSION; level++) {
        struct wire_frame_writer writer = {0};
        struct wire_frame_reader reader = {0};
        wire_frame_begin(&writer, (kv_cluster_id){1}, (kv_node_id){1}, (kv_node_id){2});
        wire_frame_set_level(&writer, (struct wire_level){.number = (uint16_t)level});
        assert_int_equal(wire_frame_add(&writer, &sent), STATUS_OK);
        assert_int_equal(wire_frame_open(&reader, wire_frame_finish(&writer)), STATUS_OK);
        assert_int_equal(wire_frame_next(&reader, &received), STATUS_OK);
        assert_int_equal(received.as.ping.wall_us, 7);
        assert_int_equal(received.as.ping.hindrance, level >= WIRE_LEVEL_BUCKETS
                                                         ? WIRE_HINDRANCE_UPGRADE
                                                         : WIRE_HINDRANCE_NONE);
        assert_int_equal(received.as.ping.load.busy, level >= WIRE_LEVEL_BASE ? 750 : 0);
        assert_int_equal(received.as.ping.load.is_saturated, level >= WIRE_LEVEL_BASE);
        wire_frame_reader_close(&reader);
        wire_frame_writer_close(&writer);
    }
}

CASE(a_request_has_a_tally_from_its_level_on_and_before_that_counts_as_its_command)
{
    static struct wire_message sent = {.kind = WIRE_MESSAGE_REQUEST, .group = {1}};
    static struct wire_message received;
    sent.as.request = (struct wire_request){
        .mode = WIRE_REQUEST_ORDERED,
        .destinations = {0b110},
        .tally = {UINT16_MAX, 300, .is_transaction = true, .sample = UINT64_MAX}};
    for (int level = WIRE_LEVEL_GREETING; level <= WIRE_VERSION; level++) {
        struct wire_frame_writer writer = {0};
        struct wire_frame_reader reader = {0};
        wire_frame_begin(&writer, (kv_cluster_id){1}, KV_NODE_NONE, (kv_node_id){2});
        wire_frame_set_level(&writer, (struct wire_level){.number = (uint16_t)level});
        assert_int_equal(wire_frame_add(&writer, &sent), STATUS_OK);
        assert_int_equal(wire_frame_open(&reader, wire_frame_finish(&writer)), STATUS_OK);
        assert_int_equal(wire_frame_next(&reader, &received), STATUS_OK);
        const struct wire_tally guessed = {1, .spanning = 1, .is_guessed = true};
        assert_memory_equal(&received.as.request.tally,
                            level >= WIRE_LEVEL_TALLIES ? &sent.as.request.tally : &guessed,
                            offsetof(struct wire_tally, is_guessed) + sizeof(bool));
        assert_true(received.as.request.tally.sample ==
                    (level >= WIRE_LEVEL_BUCKETS ? UINT64_MAX : 0));
        wire_frame_reader_close(&reader);
        wire_frame_writer_close(&writer);
    }
}

CASES_MAIN(NULL, NULL)
