/* SPDX-License-Identifier: Apache-2.0 */
/* The application of a partition whose rows on disk are damaged tells nobody anything any more. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/base/assert.h"
#include "partition/command/command.h"
#include "oracle/kvd/replica/application.h"
#include "partition/command/footprint.h"
#include "partition/kv/kv_machine.h"
#include "tests/support/memory_base.h"

/* The machine that the application is given, whose rows the test can reach. */
static struct machine given;

static struct machine give_machine(kv_group_id group, uint32_t partitions)
{
    given = kv_machine_new(group, partitions);
    return given;
}

/* One row, in a base that the test can damage. */
static struct memory_base *put_row(kv_slice key)
{
    struct machine_store stores[MACHINE_STORES_MAX];
    struct store_layer layer;
    struct kv_map *written = NULL;
    KV_ASSERT(given.ops->stores(given.state, stores) >= 1);
    store_put(stores[0].store, key, kv_slice_of_text("value"), (kv_timestamp){{1}, {1}});
    store_freeze(stores[0].store, &layer);
    struct memory_base *base = memory_base_new(NULL, &layer);
    const struct store_base of = memory_base_of(base);
    assert_int_equal(store_thaw(stores[0].store, &of, &written), STATUS_OK);
    kv_map_destroy(&written);
    return base;
}

static bool can_read(const struct node_application *application, kv_slice key)
{
    static struct wire_command command;
    struct node_read_answer answer;
    struct kv_buffer body = {0};
    wire_command_begin(&command, WIRE_OP_GET);
    command.keys[command.key_count++] = key;
    wire_command_encode(&command, &body);
    const bool can =
        application->ops->stale_read(application->state, kv_buffer_slice(&body), &answer);
    kv_buffer_close(&body);
    return can;
}

static bool can_watch(const struct node_application *application)
{
    struct node_changes changes;
    struct kv_buffer bytes = {0};
    const bool can = application->serve_ops->changes(
        application->state, /* position */ 0, &(struct node_watching){.from = 0}, &bytes, &changes);
    kv_buffer_close(&bytes);
    return can;
}

static void changes_of_a_damaged_store_are_not_told(void **state)
{
    static struct node_config config;
    struct application_context context = {
        .config = &config, .self = {1}, .state_bytes = 1 << 20, .machine = give_machine};
    const kv_slice key = kv_slice_of_text("k");
    (void)state;
    node_config_single(&config, "tcp://127.0.0.1:*", 1);
    const struct node_application application = application_new((kv_group_id){1}, &context);
    struct memory_base *base = put_row(key);
    assert_true(can_read(&application, key));
    assert_true(can_watch(&application));
    memory_base_damage(base, key);
    assert_true(can_watch(&application)); /* nobody has met it yet */
    assert_false(can_read(&application, key));
    assert_false(can_watch(&application));
    application.ops->destroy(application.state);
    memory_base_destroy(&base);
}

static void a_state_below_the_base_has_a_command_sent_again(void **state)
{
    static struct node_config config;
    static struct wire_command command;
    struct application_context context = {
        .config = &config, .self = {1}, .level_min = WIRE_LEVEL_BASE, .state_bytes = 1 << 20};
    struct kv_buffer body = {0};
    struct node_answer answer;
    (void)state;
    node_config_single(&config, "tcp://127.0.0.1:*", 1);
    const struct node_application application = application_new(KV_GROUP_ORACLE, &context);
    wire_command_begin(&command, WIRE_OP_USER);
    command.keys[command.key_count++] = kv_slice_of_text("ann");
    command.values[command.value_count++] = kv_slice_of_text("");
    wire_command_encode(&command, &body);
    const struct wire_request request = {.id = {.session = {{.clock = {1}}}, .sequence = 1},
                                         .destinations = kv_group_set_of(KV_GROUP_ORACLE),
                                         .body = kv_buffer_slice(&body)};
    assert_int_equal(application.ops->admit(application.state, &request, &answer).admission,
                     NODE_BUSY);
    application.ops->destroy(application.state);
    kv_buffer_close(&body);
}

/* It would drop the procedures of the backup, and move buckets back to where they began. */
static void a_restored_oracle_refuses_a_change_of_a_guessed_cluster_map(void **state)
{
    static struct node_config config;
    static struct wire_command command;
    static struct wire_directory next;
    static struct wire_answer said;
    struct application_context context = {
        .config = &config, .self = {1}, .level_min = WIRE_LEVEL_BASE, .state_bytes = 1 << 20};
    (void)state;
    node_config_single(&config, "tcp://127.0.0.1:*", 1);
    const struct node_application application = application_new(KV_GROUP_ORACLE, &context);
    ((struct wire_directory *)application.oracle_ops->directory(application.state))->moves = 1;
    for (uint64_t moves = 0; moves <= 1; moves++) {
        struct kv_buffer room = {0};
        struct kv_buffer body = {0};
        struct node_answer answer;
        (void)node_config_to_directory(&config, 1, (kv_node_id){1}, &next);
        next.wanted.version = 1;
        next.moves = moves;
        wire_command_begin_directory(&command, &next, &room);
        wire_command_encode(&command, &body);
        const struct wire_request request = {.id = {.session = {{.clock = {1}}}, .sequence = 1},
                                             .destinations = kv_group_set_of(KV_GROUP_ORACLE),
                                             .body = kv_buffer_slice(&body)};
        assert_int_equal(application.ops->admit(application.state, &request, &answer).admission,
                         moves == 0 ? NODE_RECORDED : NODE_BUSY /* it waits for its level */);
        if (moves == 0) {
            assert_int_equal(wire_answer_decode(answer.body, &said), STATUS_OK);
            assert_int_equal(said.verdict, WIRE_VERDICT_MISMATCH);
        }
        kv_buffer_close(&room);
        kv_buffer_close(&body);
    }
    application.ops->destroy(application.state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_of_a_damaged_store_are_not_told),
        cmocka_unit_test(a_state_below_the_base_has_a_command_sent_again),
        cmocka_unit_test(a_restored_oracle_refuses_a_change_of_a_guessed_cluster_map),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
