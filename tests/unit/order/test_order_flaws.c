/* SPDX-License-Identifier: Apache-2.0 */
/* order: entries and messages with one flaw each. A flaw must keep an entry out of the log, and a
 * message from deciding a timestamp. Case 0 of each test has no flaw, and must have its effect. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/order/order_internal.h"

#define GROUPS 4
#define OWN    ((kv_group_id){1})
#define OTHER  ((kv_group_id){2})
#define THIRD  ((kv_group_id){3})
#define ALONE  UINT64_C(0x2)
#define BOTH   UINT64_C(0x6)
#define THREE  UINT64_C(0xe)
#define CLOCK  UINT64_C(5000)

static const kv_message_id id = {.session.registered.clock = {9}, .sequence = 1};
static struct wire_config groups[GROUPS];
static struct order *order;
static struct order_effects effects;
static kv_instant now;

static int close_order(void **state)
{
    (void)state;
    order_effects_close(&effects);
    order_destroy(&order);
    return 0;
}

/* The other groups have the voters 1 to 3, and the learner 4. */
static void open_order(uint32_t voters)
{
    (void)close_order(NULL);
    for (uint32_t g = 0; g < GROUPS; g++) {
        groups[g] = (struct wire_config){
            .count = 4, .members = {{{1}, true}, {{2}, true}, {{3}, true}, {{4}, false}}};
    }
    groups[OWN.value].count = voters;
    const struct order_settings settings = {.group_count = GROUPS,
                                            .groups = groups,
                                            .raft = {.group = OWN,
                                                     .self = {1},
                                                     .election_timeout_us = 100000,
                                                     .heartbeat_us = 10000,
                                                     .bootstrap = groups[OWN.value]}};
    order = order_new(&settings, now);
}

static enum status step(struct order_event event)
{
    event.raft.now = now;
    return order_step(order, &event, &effects);
}

static void step_raft(struct raft_event event)
{
    assert_int_equal(step((struct order_event){.kind = ORDER_EVENT_RAFT, .raft = event}),
                     STATUS_OK);
}

static void sync_all(void)
{
    step_raft((struct raft_event){.kind = RAFT_EVENT_FLUSH});
    step_raft((struct raft_event){.kind = RAFT_EVENT_DURABLE,
                                  .sequence = raft_persist_sequence(order->raft)});
}

static void hear(const struct wire_message *message)
{
    step_raft((struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = message});
}

static void open_leader(void)
{
    open_order(1);
    for (int i = 0; i < 10 && !raft_can_serve(order->raft); i++) {
        now.us += 100000;
        step_raft((struct raft_event){.kind = RAFT_EVENT_TICK});
        sync_all();
    }
}

static const struct order_message *propose(uint64_t destinations)
{
    const struct order_event event = {
        .kind = ORDER_EVENT_SUBMIT,
        .submit = {.id = id, .destinations = {destinations}, .body = kv_slice_of("x", 1)}};
    open_leader();
    assert_int_equal(step(event), STATUS_OK);
    sync_all();
    return order_messages_find(&order->messages, id);
}

static struct wire_message message_of(enum wire_message_kind kind, kv_group_id speaker)
{
    struct wire_message message = {.kind = kind, .group = OWN, .from = {2}, .to = {1}};
    message.as.fix.speaker = (struct wire_speaker){speaker, {1}, {2}};
    message.as.fix.id = id;
    return message;
}

/* [O1] An entry's clock exceeds the reach of all earlier ones. */
static void neither_a_leader_nor_the_disk_can_give_an_entry_that_breaks_its_promise(void **state)
{
    static const struct {
        enum wire_entry_kind kind;
        uint64_t clock, reach, destinations;
        uint16_t group, source;
        bool is_sound;
    } cases[] = {
        {WIRE_ENTRY_CMD, 9, 9, ALONE, 1, 0, true},
        {WIRE_ENTRY_CMD, 0, 0, ALONE, 1, 0, false},
        {WIRE_ENTRY_CMD, 9, 9, ALONE, 2, 0, false},
        {WIRE_ENTRY_CMD, 9, 9, BOTH, 1, 0, false},
        {WIRE_ENTRY_PROPOSE, 9, 9, BOTH, 1, 0, true},
        {WIRE_ENTRY_PROPOSE, 0, 9, BOTH, 1, 0, false},
        {WIRE_ENTRY_PROPOSE, 9, 8, BOTH, 1, 0, false},
        {WIRE_ENTRY_PROPOSE, 9, 9, BOTH, 2, 0, false},
        {WIRE_ENTRY_RESOLVING, 9, 9, BOTH, 1, 2, true},
        {WIRE_ENTRY_RESOLVING, 9, 8, BOTH, 1, 2, false},
        {WIRE_ENTRY_RESOLVING, 9, 9, BOTH, 1, 1, false},
        {WIRE_ENTRY_RESOLVING, 9, 9, BOTH, 1, GROUPS, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct wire_entry *entry = wire_entry_new(cases[i].kind, kv_slice_of("x", 1));
        entry->id = id;
        entry->term.value = entry->index.value = 1;
        entry->timestamp = (kv_timestamp){{cases[i].clock}, {cases[i].group}};
        entry->reach.value = cases[i].reach;
        entry->destinations.bits = cases[i].destinations;
        entry->source.value = cases[i].source;
        struct wire_message append = message_of(WIRE_MESSAGE_APPEND, OWN);
        append.as.append = (struct wire_append){.term = {1}, .count = 1, .entries = &entry};
        open_order(3);
        hear(&append);
        assert_int_equal(raft_last(order->raft).value, cases[i].is_sound);

        const struct raft_persist term = {.kind = RAFT_PERSIST_HARD_STATE, .term = {1}};
        const struct raft_persist record = {.kind = RAFT_PERSIST_ENTRY, .entry = entry};
        open_order(3);
        assert_int_equal(order_restore(order, &term), STATUS_OK);
        assert_int_equal(order_restore(order, &record),
                         cases[i].is_sound ? STATUS_OK : STATUS_VERSION);
        wire_entry_drop(&entry);
    }
}

/* [multicast.md, rules 16 to 18] Equal ACKs of a majority establish a fact. */
static void only_equal_acks_of_a_majority_of_one_configuration_fix_a_timestamp(void **state)
{
    enum { NONE, INDEX, TIMESTAMP, STRANGER, LEARNER, FOREIGN, RECONFIGURED, SLOW_PATH, FLAWS };
    (void)state;
    for (int flaw = NONE; flaw < FLAWS; flaw++) {
        const struct order_message *proposed = propose(BOTH);
        struct wire_message message = message_of(WIRE_MESSAGE_ACK, OTHER);
        struct wire_ack *ack = &message.as.ack;
        order->settings.no_fast_path = flaw == SLOW_PATH;
        ack->lts = (kv_timestamp){{CLOCK}, flaw == FOREIGN ? THIRD : OTHER};
        ack->index.value = 1;
        ack->config_digest = order_config_digest(&groups[OTHER.value]);
        hear(&message);
        groups[OTHER.value].members[1].node.value = flaw == RECONFIGURED ? 5 : 2;
        ack->config_digest = order_config_digest(&groups[OTHER.value]);
        ack->index.value += flaw == INDEX;
        ack->lts.clock.value += flaw == TIMESTAMP;
        message.from.value = flaw == STRANGER ? 9 : flaw == LEARNER ? 4 : 1;
        hear(&message);
        assert_int_equal(proposed->has_final, flaw == NONE);
    }
}

static void a_fix_counts_only_from_the_group_whose_timestamp_it_has(void **state)
{
    enum { NONE, FOREIGN, MISDIRECTED, OWN_SPEAKER, UNKNOWN_SPEAKER, FLAWS };
    (void)state;
    for (int flaw = NONE; flaw < FLAWS; flaw++) {
        const struct order_message *proposed = propose(BOTH);
        const kv_group_id speaker = {flaw == OWN_SPEAKER       ? 1
                                     : flaw == UNKNOWN_SPEAKER ? GROUPS
                                                               : 2};
        struct wire_message fix = message_of(WIRE_MESSAGE_FIX, speaker);
        fix.as.fix.lts = (kv_timestamp){{CLOCK}, flaw == FOREIGN ? THIRD : speaker};
        fix.group = flaw == MISDIRECTED ? THIRD : OWN;
        hear(&fix);
        assert_int_equal(proposed->has_final, flaw == NONE);
    }
}

static void a_fixed_timestamp_never_changes(void **state)
{
    const kv_timestamp told[] = {{{CLOCK}, OTHER}, {{2 * CLOCK}, OTHER}, {{1}, THIRD}};
    const struct order_message *proposed = propose(THREE);
    (void)state;
    for (size_t i = 0; i < sizeof told / sizeof told[0]; i++) {
        struct wire_message fix = message_of(WIRE_MESSAGE_FIX, told[i].group);
        fix.as.fix.lts = told[i];
        hear(&fix);
    }
    assert_int_equal(proposed->final.clock.value, CLOCK);
}

static void a_soft_is_proposed_only_if_it_names_both_groups(void **state)
{
    const uint64_t destinations[] = {BOTH, 0xc, 0xa};
    (void)state;
    for (size_t flaw = 0; flaw < sizeof destinations / sizeof destinations[0]; flaw++) {
        struct wire_message soft = message_of(WIRE_MESSAGE_SOFT, OTHER);
        soft.as.soft.destinations.bits = destinations[flaw];
        soft.as.soft.lts = (kv_timestamp){{CLOCK}, OTHER};
        soft.as.soft.body = kv_slice_of("x", 1);
        open_leader();
        hear(&soft);
        assert_int_equal(order_records(order), flaw == 0);
    }
}

static enum status install(uint64_t index, uint64_t delivered, kv_clock saved_reach)
{
    const struct raft_snapshot_point point = {{index}, {1}, {CLOCK}, groups[OWN.value]};
    struct kv_buffer saved = {0};
    order_save_clean((kv_timestamp){saved_reach, OWN}, delivered, &saved);
    const enum status status =
        step((struct order_event){.kind = ORDER_EVENT_INSTALLED,
                                  .raft = {.kind = RAFT_EVENT_SNAPSHOT_INSTALLED, .point = &point},
                                  .snapshot = kv_buffer_slice(&saved)});
    kv_buffer_close(&saved);
    return status;
}

static void a_snapshot_that_is_old_or_ahead_of_its_log_is_refused(void **state)
{
    const struct raft_persist term = {.kind = RAFT_PERSIST_HARD_STATE, .term = {1}};
    (void)state;
    open_order(3);
    assert_int_equal(order_restore(order, &term), STATUS_OK);
    assert_int_equal(install(5, 50, (kv_clock){CLOCK}), STATUS_OK);
    assert_int_equal(install(4, 40, (kv_clock){CLOCK}), STATUS_INVALID);
    assert_int_equal(order_delivered(order), 50);
    assert_int_equal(install(6, 60, (kv_clock){CLOCK + 1}), STATUS_CORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(neither_a_leader_nor_the_disk_can_give_an_entry_that_breaks_its_promise),
        cmocka_unit_test(only_equal_acks_of_a_majority_of_one_configuration_fix_a_timestamp),
        cmocka_unit_test(a_fix_counts_only_from_the_group_whose_timestamp_it_has),
        cmocka_unit_test(a_fixed_timestamp_never_changes),
        cmocka_unit_test(a_soft_is_proposed_only_if_it_names_both_groups),
        cmocka_unit_test(a_snapshot_that_is_old_or_ahead_of_its_log_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, close_order);
}
