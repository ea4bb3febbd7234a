/* SPDX-License-Identifier: Apache-2.0 */
/* A node refuses a command before it orders or serves it, if it could not encode or keep it later.
 * A refusal at that point changes nothing that replicas must agree on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <endian.h>

#include "multicast/node/base/node_internal.h"
#include "oracle/core/oracle_internal.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/command/footprint.h"
#include "partition/kv/kv_bundled.h"
#include "partition/store/store.h"

/* With keys of about 260 bytes, so many make the largest command. */
#define KEYS 16000

static struct node_config config;
static struct application_context context = {
    .config = &config, .self = {1}, .state_bytes = 1 << 20};
static struct node_application oracle;
static struct wire_command command;
static struct kv_buffer body;

static int setup(void **state)
{
    (void)state;
    node_config_single(&config, "tcp://127.0.0.1:*", 1);
    oracle = application_new(KV_GROUP_ORACLE, &context);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    oracle.ops->destroy(oracle.state);
    kv_buffer_close(&body);
    return 0;
}

/* The application shows its machine only through the cluster map, which is a part of it. */
static struct oracle_machine *machine_of_oracle(void)
{
    char *map = (char *)oracle.oracle_ops->directory(oracle.state);
    return (void *)(map - offsetof(struct oracle_machine, directory));
}

static void encode(void)
{
    kv_buffer_clear(&body);
    wire_command_encode(&command, &body);
}

/* Give the command `count` ascending keys, so that its body has exactly this size. */
static void encode_with_size(uint32_t count, size_t size)
{
    enum { SHORTEST = 256 }; /* from here on, one more byte of key is one more byte of body */
    static uint32_t keys[KEYS][KV_KEY_BYTES_MAX / sizeof(uint32_t)];
    command.key_count = count;
    command.owner_count = command.op == WIRE_OP_LOCK && !command.exec ? count : 0;
    for (uint32_t i = 0; i < count; i++) {
        keys[i][0] = htobe32(i);
        command.keys[i] = kv_slice_of(keys[i], SHORTEST);
        command.owners[i] = 1;
    }
    encode();
    assert_in_range(size - body.size, 0, count * (KV_KEY_BYTES_MAX - SHORTEST));
    for (size_t more = 0; more < size - body.size; more++) {
        command.keys[more % count].size++;
    }
    encode();
    assert_int_equal(body.size, size);
}

static void begin_lock(void)
{
    wire_command_begin(&command, WIRE_OP_LOCK);
    command.ttl_ms = 1;
}

static struct wire_request request_of(uint64_t sequence)
{
    return (struct wire_request){.id = {.session = {{.clock = {1}}}, .sequence = sequence},
                                 .destinations = wire_command_destinations(&command, 1),
                                 .body = kv_buffer_slice(&body)};
}

static enum node_admission admit(uint64_t sequence, struct node_answer *ret)
{
    const struct wire_request request = request_of(sequence);
    return oracle.ops->admit(oracle.state, &request, ret).admission;
}

static kv_timestamp deliver_to(const struct node_application *application, kv_message_id id,
                               kv_group_set destinations, kv_slice bytes)
{
    static uint64_t clock = 1;
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_PROPOSE, bytes);
    entry->id = id;
    entry->destinations = destinations;
    const struct order_delivery delivery = {.entry = entry, .timestamp.clock = {++clock}};
    static struct node node;
    const struct node_port port = {
        .node = &node, .slice = &(struct node_slice){0}, .answer_bytes_left = &(int64_t){0}};
    application->ops->step(application->state, &port,
                           (struct node_event){NODE_EVENT_DELIVER, {.delivery = &delivery}});
    wire_entry_drop(&entry);
    return delivery.timestamp;
}

static void deliver(kv_message_id id, kv_group_set destinations, kv_slice bytes)
{
    (void)deliver_to(&oracle, id, destinations, bytes);
}

static void raise_level(void)
{
    wire_level_encode((struct wire_level){WIRE_VERSION, {1}}, &body);
    deliver(wire_level_id((kv_clock){1}), kv_group_set_up_to(1), kv_buffer_slice(&body));
}

static void an_exec_is_admitted_only_with_room_for_owners_and_homes(void **state)
{
    const size_t most = KV_BODY_BYTES_MAX - 2 * KEYS - WIRE_BODY_FIXED_BYTES_MAX;
    struct node_answer answer;
    (void)state;
    raise_level();
    wire_command_begin(&command, WIRE_OP_DELETE);
    command.exec = true;
    encode_with_size(KEYS, most);
    assert_int_equal(admit(1, &answer), NODE_ADMIT);
    encode_with_size(KEYS, most + 1);
    assert_int_equal(admit(1, &answer), NODE_MALFORMED);
}

static void the_end_of_every_admitted_lock_can_be_encoded(void **state)
{
    struct node_answer answer;
    size_t size = KV_BODY_BYTES_MAX;
    (void)state;
    raise_level();
    begin_lock();
    for (encode_with_size(KEYS, size); admit(1, &answer) == NODE_MALFORMED;) {
        encode_with_size(KEYS, --size);
        assert_in_range(KV_BODY_BYTES_MAX - size, 1, WIRE_BODY_FIXED_BYTES_MAX);
    }
    assert_int_equal(admit(1, &answer), NODE_ADMIT);
    command.op = WIRE_OP_REVOKE;
    command.ttl_ms = 0;
    command.token = (kv_timestamp){{UINT64_MAX}, {KV_GROUPS_MAX - 1}};
    command.number = INT64_MAX;
    encode();
    assert_in_range(body.size, size, KV_BODY_BYTES_MAX);
}

static void a_lock_beyond_the_bytes_of_all_leases_is_refused_with_the_reason(void **state)
{
    enum { LOCK_KEYS = 4, LOCK_BYTES = 1500, LOCKS = 3 };
    struct node_answer answer;
    (void)state;
    machine_of_oracle()->leases.bytes_max = (uint64_t)LOCKS * LOCK_BYTES;
    begin_lock();
    encode_with_size(LOCK_KEYS, LOCK_BYTES);
    for (uint64_t sequence = 1; sequence <= LOCKS; sequence++) {
        assert_int_equal(admit(sequence, &answer), NODE_ADMIT);
        const struct wire_request request = request_of(sequence);
        deliver(request.id, request.destinations, request.body);
    }
    assert_int_equal(admit(LOCKS + 1, &answer), NODE_STUCK);
    assert_non_null(memmem(answer.body.data, answer.body.size, "release", strlen("release")));

    /* A resend still finds its lock, and a holder can make room. */
    assert_int_equal(admit(LOCKS, &answer), NODE_RUNNING);
    wire_command_begin(&command, WIRE_OP_UNLOCK);
    command.token.clock.value = 2;
    encode();
    struct wire_request unlock = request_of(LOCKS + 1);
    unlock.destinations = kv_group_set_of(KV_GROUP_ORACLE);
    assert_int_equal(oracle.ops->admit(oracle.state, &unlock, &answer).admission, NODE_ADMIT);
}

/* The node writes the user's number into a read of a snapshot, which makes it longer. */
static void a_read_of_a_snapshot_without_room_for_its_user_is_forbidden(void **state)
{
    static const struct wire_user reader = {.role = WIRE_USER_READER};
    (void)state;
    for (size_t room = 0; room <= 2; room++) {
        wire_command_begin(&command, WIRE_OP_MGET);
        command.view = (struct wire_view){.id = 1};
        encode_with_size(KEYS, KV_BODY_BYTES_MAX - room);
        struct node_permit permit = {
            .user = &reader, .number = WIRE_USERS_MAX, .body = kv_buffer_slice(&body)};
        oracle.auth_ops->permit(oracle.state, &permit);
        assert_int_equal(permit.forbidden == NULL, room == 2);
        assert_in_range(permit.body.size, body.size, KV_BODY_BYTES_MAX);
    }
}

static uint64_t moved_bytes(void)
{
    struct node_answer answer;
    const struct wire_request request = {.id = {.session = {{.clock = {1}}}, .sequence = 1},
                                         .destinations = kv_group_set_up_to(2),
                                         .body = kv_buffer_slice(&body)};
    const struct node_verdict verdict = oracle.ops->admit(oracle.state, &request, &answer);
    assert_int_equal(verdict.admission, NODE_ADMIT);
    return verdict.moved_bytes;
}

/* A20. Otherwise moves of small values would wait for each other. */
static void a_move_weighs_its_value_if_the_node_has_a_replica_of_the_source(void **state)
{
    static const char value[] = "small";
    struct machine_store stores[MACHINE_STORES_MAX];
    (void)state;
    oracle.ops->destroy(oracle.state);
    config.partitions = 2;
    oracle = application_new(KV_GROUP_ORACLE, &context);
    wire_command_begin(&command, WIRE_OP_MOVE);
    command.keys[command.key_count++] = kv_slice_of_text("k");
    command.owners[command.owner_count++] = 1;
    command.target = (kv_group_id){2};
    encode();
    assert_int_equal(moved_bytes(), KV_VALUE_BYTES_MAX);

    const struct node_application source = application_new((kv_group_id){1}, &context);
    const struct machine *machine = &context.hosted[1]->partition;
    assert_true(machine->ops->stores(machine->state, stores) >= 1);
    store_put(stores[0].store, command.keys[0], kv_slice_of_text(value), (kv_timestamp){{1}, {1}});
    assert_int_equal(moved_bytes(), strlen(value));
    source.ops->destroy(source.state);
    assert_int_equal(moved_bytes(), KV_VALUE_BYTES_MAX);
}

static uint64_t resumed_lock;

void __wrap_node_port_resume(const struct node_port *port, struct admit_wait wait);

void __wrap_node_port_resume(const struct node_port *port, struct admit_wait wait)
{
    (void)port;
    resumed_lock = wait.key;
}

static enum node_admission admit_put(const struct node_application *partition)
{
    struct node_answer answer;
    wire_command_begin(&command, WIRE_OP_PUT);
    command.keys[command.key_count++] = kv_slice_of_text("k");
    command.values[command.value_count++] = kv_slice_of_text("v");
    encode();
    command.owners[command.owner_count++] = 1; /* Only request_of needs it. */
    const struct wire_request request = request_of(2);
    return partition->ops->admit(partition->state, &request, &answer).admission;
}

static void encode_about_lock(enum wire_op op, kv_timestamp token)
{
    wire_command_begin(&command, op);
    command.ttl_ms = op == WIRE_OP_LOCK ? 1 : 0;
    command.token = token;
    command.keys[command.key_count++] = kv_slice_of_text("k");
    command.owners[command.owner_count++] = 1;
    encode();
}

/* [LW6] A write waits at the leader until the lock's REVOKE. */
static void a_proposed_revoke_frees_writes_only_if_it_has_one_partition(void **state)
{
    const struct node_application partition = application_new((kv_group_id){1}, &context);
    const kv_group_set all = kv_group_set_up_to(1);
    (void)state;
    raise_level();
    (void)deliver_to(&partition, wire_level_id((kv_clock){1}), all, kv_buffer_slice(&body));
    encode_about_lock(WIRE_OP_LOCK, (kv_timestamp){0});
    const kv_timestamp token =
        deliver_to(&partition, request_of(1).id, all, kv_buffer_slice(&body));
    for (uint32_t partitions = 2; partitions >= 1; partitions--) {
        encode_about_lock(WIRE_OP_REVOKE, token);
        const struct wire_soft soft = {.destinations = kv_group_set_up_to(partitions),
                                       .body = kv_buffer_slice(&body)};
        partition.ops->step(partition.state, /* port */ NULL,
                            (struct node_event){NODE_EVENT_PROPOSED, {.proposed = &soft}});
        assert_int_equal(resumed_lock, partitions == 1 ? token.clock.value : 0);
        assert_int_equal(admit_put(&partition), partitions == 1 ? NODE_ADMIT : NODE_HELD);
    }
    partition.ops->destroy(partition.state);
}

/* Encode two transactions that append to keys of partition 1, and a third for partition 2. */
static void encode_bundle_of_appends(void)
{
    static const uint8_t members[] = {0, 1, 2};
    wire_command_begin(&command, WIRE_OP_TXN);
    command.form = WIRE_BUNDLE_TXNS;
    command.no_wait = true;
    for (uint32_t i = 0; i < sizeof members; i++) {
        command.keys[command.key_count++] = kv_slice_of(&"abc"[i], 1);
        command.owners[command.owner_count++] = i < 2 ? 1 : 2;
        command.steps[command.branch_count[WIRE_BRANCH_THEN]++] =
            (struct wire_step){.kind = WIRE_STEP_APPEND, .key = i, .value = kv_slice_of_text("v")};
    }
    command.members.count = sizeof members;
    command.members.of_key = kv_slice_of(members, sizeof members);
    wire_command_mark_uses(&command);
    encode();
}

static bool vetoes(const struct node_application *partition, uint64_t sequence)
{
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_PROPOSE, kv_buffer_slice(&body));
    entry->id = request_of(sequence).id;
    entry->destinations = wire_command_destinations(&command, 2);
    const bool is_vetoed = partition->vetoes(partition->state, entry);
    wire_entry_drop(&entry);
    return is_vetoed;
}

/* [BU15] A leader may hear of a bundle only from another group, or find it in its log. */
static void a_heavy_bundle_is_vetoed_although_this_leader_never_admitted_it(void **state)
{
    static const uint8_t large[KV_BUNDLE_OLD_BYTES_MAX / 2 + 1];
    struct machine_store stores[MACHINE_STORES_MAX];
    (void)state;
    config.partitions = 2;
    const struct node_application partition = application_new((kv_group_id){1}, &context);
    const struct machine *machine = &context.hosted[1]->partition;
    assert_true(machine->ops->stores(machine->state, stores) >= 1);
    raise_level();
    (void)deliver_to(&partition, wire_level_id((kv_clock){1}), kv_group_set_up_to(1),
                     kv_buffer_slice(&body));
    encode_bundle_of_appends();
    for (uint32_t i = 0; i < 2; i++) {
        assert_false(vetoes(&partition, 1 + i));
        store_put(stores[0].store, command.keys[i], kv_slice_of(large, sizeof large),
                  (kv_timestamp){{1}, {1}});
    }
    assert_true(vetoes(&partition, 3));
    assert_true(vetoes(&partition, 3)); /* The placing of its offer asks again. */
    assert_true(vetoes(&partition, 1 + LIGHT_SLOTS));
    struct wire_request again = request_of(2);
    again.destinations = wire_command_destinations(&command, 2);
    assert_true(partition.ops->admit(partition.state, &again, &(struct node_answer){0}).is_changed);
    assert_true(vetoes(&partition, 2));
    partition.ops->destroy(partition.state);
}

static void the_refusal_of_a_frozen_write_shows_any_prefix_on_one_line(void **state)
{
    static struct wire_freezes list;
    static struct application application = {.freezes = &list};
    const kv_slice prefix = kv_slice_of_text("a ~\r\n'\\\x7f\xff");
    const char *expected =
        "the prefix 'a ~\\x0d\\x0a\\x27\\x5c\\x7f\\xff' is frozen; see 'kvctl freeze'";
    kv_slice why;
    (void)state;
    assert_true(wire_freezes_set(&list, prefix, WIRE_FREEZE_ALL));
    wire_command_begin(&command, WIRE_OP_PUT);
    command.keys[command.key_count++] = prefix;
    command.values[command.value_count++] = prefix;
    encode();
    assert_true(application_is_frozen(&application, kv_buffer_slice(&body), &why));
    assert_true(kv_slice_equal(why, kv_slice_of_text(expected)));
    assert_false(application_is_frozen(&application, kv_slice_of(body.data, body.size - 1), &why));
    kv_buffer_close(&application.remote);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(an_exec_is_admitted_only_with_room_for_owners_and_homes),
        TEST(a_lock_beyond_the_bytes_of_all_leases_is_refused_with_the_reason),
        TEST(the_end_of_every_admitted_lock_can_be_encoded),
        TEST(a_read_of_a_snapshot_without_room_for_its_user_is_forbidden),
        TEST(a_move_weighs_its_value_if_the_node_has_a_replica_of_the_source),
        TEST(a_proposed_revoke_frees_writes_only_if_it_has_one_partition),
        TEST(a_heavy_bundle_is_vetoed_although_this_leader_never_admitted_it),
        TEST(the_refusal_of_a_frozen_write_shows_any_prefix_on_one_line),
#undef TEST
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
