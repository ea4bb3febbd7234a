/* SPDX-License-Identifier: Apache-2.0 */
/* The priority of the messages to a peer. The test is the network. */
/* Tests SY1 of node_sync.h. */
#include <string.h>

#include "multicast/node/base/node_outbox.h"
#include "tests/support/cases.h"

enum { SMALL = 100, MIDDLE = 60000, LARGE = 100000 };

static struct node_outbox outbox;
static const uint8_t body[LARGE];
static size_t waiting;
static char priorities[16]; /* a letter for each frame */

void __wrap_net_server_send_peer(struct net_server *server, kv_node_id peer,
                                 enum net_priority priority, kv_slice frame);
size_t __wrap_net_server_waiting(const struct net_server *server, kv_node_id peer);

void __wrap_net_server_send_peer(struct net_server *server, kv_node_id peer,
                                 enum net_priority priority, kv_slice frame)
{
    (void)server;
    priorities[strlen(priorities)] = (char)(priority == NET_BULK ? 'B'
                                            : peer.value == 3    ? '3'
                                                                 : 'p');
    waiting += frame.size;
}

size_t __wrap_net_server_waiting(const struct net_server *server, kv_node_id peer)
{
    (void)server;
    (void)peer;
    return waiting;
}

bool __wrap_net_server_bypass(struct net_server *server, kv_node_id peer, kv_slice frame);
void __wrap_net_server_prepare_bypass(struct net_server *server, kv_node_id peer);
void __wrap_net_server_flush(struct net_server *server);

void __wrap_net_server_flush(struct net_server *) {}

bool __wrap_net_server_bypass(struct net_server *server, kv_node_id peer, kv_slice frame)
{
    (void)server, (void)peer, (void)frame;
    if (waiting > 0) {
        priorities[strlen(priorities)] = 'y';
    }
    return waiting > 0;
}

void __wrap_net_server_prepare_bypass(struct net_server *server, kv_node_id peer)
{
    (void)server, (void)peer;
}

static int begin(void **state)
{
    (void)state;
    node_outbox_open(&outbox, NULL, (kv_cluster_id){1}, (kv_node_id){1});
    waiting = 0;
    return 0;
}

static int end(void **state)
{
    (void)state;
    node_outbox_close(&outbox);
    return 0;
}

static void assert_sent(const char *expected)
{
    node_outbox_send(&outbox, false);
    assert_string_equal(priorities, expected);
    memset(priorities, 0, sizeof priorities);
}

/* Queue an APPEND, which is a bare heartbeat if `bytes` is 0. */
static void append(uint16_t group, size_t bytes)
{
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_CMD, kv_slice_of(body, bytes));
    entry->index.value = entry->term.value = 1;
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_APPEND,
        .group = {group},
        .to = {2},
        .as.append = {.term = {1}, .count = bytes > 0, .entries = &entry}};
    assert_int_equal(node_outbox_add(&outbox, &message, false), STATUS_OK);
    wire_entry_drop(&entry);
}

static void vote(uint64_t sequence)
{
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_SIGNAL,
        .to = {2},
        .as.signal = {.id.sequence = sequence, .verdict = 1, .payload = {body, LARGE}}};
    assert_int_equal(node_outbox_add(&outbox, &message, false), STATUS_OK);
}

static void ask_for_vote(bool after_sync)
{
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_VOTE_REQUEST, .group = {3}, .to = {2}, .as.vote_request.term = {1}};
    assert_int_equal(node_outbox_add(&outbox, &message, after_sync), STATUS_OK);
}

CASE(an_election_bypasses_the_data_of_other_groups_but_no_group_its_own_entries)
{
    outbox.level = (struct wire_level){WIRE_VERSION, {1}};
    append(1, LARGE);
    append(2, MIDDLE);
    append(3, SMALL);
    assert_sent("Bp");
    ask_for_vote(/* after_sync */ false);
    ask_for_vote(/* after_sync */ true);
    node_outbox_send(&outbox, /* synced */ true);
    append(3, SMALL);
    append(1, 0);
    assert_sent("yyyy");
    append(1, SMALL);
    append(2, SMALL);
    assert_sent("Bp");

    waiting = 0;
    node_outbox_note_flow(&outbox, (kv_node_id){2}, /* is_behind */ false);
    append(1, LARGE);
    append(4, 0);
    assert_sent("Bp");
    node_outbox_note_flow(&outbox, (kv_node_id){2}, /* is_behind */ true);
    append(2, SMALL);
    assert_sent("y");
}

CASE(a_node_of_an_earlier_level_gets_no_second_connection)
{
    append(1, LARGE);
    ask_for_vote(/* after_sync */ false);
    assert_sent("Bp");
}

CASE(appends_of_a_group_never_overtake_each_other)
{
    append(1, SMALL);
    append(1, LARGE);
    append(1, SMALL);
    assert_sent("pBB");
    append(1, 0);
    append(2, SMALL);
    assert_sent("p");
    waiting = 0;
    append(1, SMALL);
    assert_sent("p");
}

CASE(a_long_iteration_is_cut_into_frames)
{
    for (int i = 0; i < 12; i++) {
        append(1, MIDDLE);
    }
    assert_sent("ppp");
}

CASE(a_large_message_is_repeated_only_when_it_has_left)
{
    vote(1);
    vote(2);
    vote(1);
    assert_sent("BB");
    waiting = LARGE / 2;
    vote(2);
    assert_sent("");
    vote(1);
    assert_sent("B");
}

CASE(that_also_holds_through_a_relay)
{
    outbox.via[2] = (kv_node_id){3};
    a_large_message_is_repeated_only_when_it_has_left(state);
}

static void acknowledge(void)
{
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_APPEND_REPLY, .to = {2}, .as.append_reply.term = {1}};
    assert_int_equal(node_outbox_add(&outbox, &message, true), STATUS_OK);
}

CASE(the_end_of_a_sync_releases_only_what_waited_when_it_began)
{
    acknowledge();
    assert_true(node_outbox_hold(&outbox));
    acknowledge();
    assert_sent("");
    node_outbox_release(&outbox);
    assert_sent("p");
    assert_true(node_outbox_hold(&outbox));
    assert_sent("");
    node_outbox_release(&outbox);
    assert_sent("p");
}

CASE(large_messages_to_the_node_itself_all_arrive_in_their_order)
{
    enum { COUNT = 2 * KV_FRAME_BYTES_MAX / LARGE };
    static struct wire_frame_reader reader;
    struct wire_frame_writer frame = {0};
    struct wire_message message = {.kind = WIRE_MESSAGE_SIGNAL,
                                   .to = {1},
                                   .as.signal = {.verdict = 1, .payload = {body, LARGE}}};
    uint64_t arrived = 0;
    (void)state;
    for (; message.as.signal.id.sequence < COUNT; message.as.signal.id.sequence++) {
        assert_int_equal(node_outbox_add(&outbox, &message, false), STATUS_OK);
    }
    while (node_outbox_take_local(&outbox, false, &frame)) {
        assert_int_equal(wire_frame_open(&reader, wire_frame_finish(&frame)), STATUS_OK);
        while (wire_frame_next(&reader, &message) == STATUS_OK) {
            assert_int_equal(message.as.signal.id.sequence, arrived++);
        }
    }
    assert_int_equal(arrived, COUNT);
    wire_frame_writer_close(&frame);
    wire_frame_reader_close(&reader);
}

/* [multicast.md, rules 54 and 55] Frames to other groups leave last, and space the rounds. */
CASE(another_group_gets_its_frame_last_and_is_counted_once)
{
    const struct wire_message signal = {
        .kind = WIRE_MESSAGE_SIGNAL, .to = {2}, .as.signal = {.id.sequence = 1, .verdict = 1}};
    const struct wire_message heartbeat = {
        .kind = WIRE_MESSAGE_APPEND, .group = {1}, .to = {3}, .as.append.term = {1}};
    for (uint32_t round = 0; round < 2; round++) {
        assert_int_equal(node_outbox_add(&outbox, &signal, false), STATUS_OK);
        assert_int_equal(node_outbox_add(&outbox, &heartbeat, false), STATUS_OK);
        assert_sent("3p");
        assert_int_equal(outbox.told_count, 1);
    }
    node_outbox_forget_told(&outbox);
    append(1, SMALL);
    assert_int_equal(node_outbox_add(&outbox, &heartbeat, false), STATUS_OK);
    assert_sent("p3");
    assert_int_equal(outbox.told_count, 0);
}

CASES_MAIN(begin, end)
