/* SPDX-License-Identifier: Apache-2.0 */
/* A node does not start from a log whose checksums hold but whose records make no sense. */
#include <string.h>

#include "tests/support/cases.h"
#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

static struct node_application application_of(kv_group_id group, void *ops)
{
    (void)group;
    return (struct node_application){.ops = ops, .state = kv_alloc(1)};
}

static void report(const char *line, void *context)
{
    (void)context;
    print_message("%s\n", line);
}

static void expect_start_after(struct log_record record, enum status expected, const char *reason)
{
    static struct node_rig rig;
    struct node_application_ops ops = node_rig_ops();
    struct node_error error = {{0}};
    node_rig_open(&rig, 1,
                  (struct node_settings){.application = application_of,
                                         .application_context = &ops,
                                         .report = report});
    struct node_settings settings = rig.node->settings;
    settings.config = &rig.config;
    assert_int_equal(log_append(rig.node->log, &record), STATUS_OK);
    assert_int_equal(log_sync(rig.node->log, NULL), STATUS_OK);
    node_close(&rig.node);
    assert_int_equal(node_open(&settings, &rig.node, &error), expected);
    assert_non_null(strstr(error.text, reason));
    node_rig_close(&rig);
}

CASE(a_malformed_or_foreign_record_stops_the_start)
{
    struct log_record record = {
        .kind = LOG_RECORD_DISCARD, .group = {1}, .payload = kv_slice_of_text("x")};
    expect_start_after(record, STATUS_CORRUPT, "is malformed");
    record.kind = LOG_RECORD_HARD_STATE;
    expect_start_after(record, STATUS_CORRUPT, "cannot be trusted");
    record.group.value = 2;
    expect_start_after(record, STATUS_FOREIGN, "records of group 2");
}

CASE(a_missing_checkpoint_stops_a_replica_without_peers)
{
    const struct raft_persist installed = {
        .kind = RAFT_PERSIST_SNAPSHOT,
        .point = {.index = {9}, .term = {1}, .config = {1, {{{1}, true}}}}};
    struct kv_buffer bytes = {0};
    struct log_record record;
    node_record_encode(&installed, (kv_group_id){1}, &bytes, &record);
    expect_start_after(record, STATUS_CORRUPT, "does not match the log");
    kv_buffer_close(&bytes);
}

CASES_MAIN(NULL, NULL)
