/* SPDX-License-Identifier: Apache-2.0 */
/* A data directory knows what it was made for: it is compared before anything else, and what it
 * says counts. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/node/membership/node_identity.h"
#include "tests/support/cases.h"

static char directory[64];
static struct node_error error;
static struct kv_buffer told; /* lines of report */

static void report(const char *line, void *context)
{
    (void)context;
    kv_buffer_append(&told, line, strlen(line));
}

static const char *report_text(void)
{
    kv_buffer_append(&told, "", 1);
    told.size--;
    return (const char *)told.data;
}

/* Nodes 1 to 4; groups are spread. */
static struct node_config *config_of(const char *name, uint32_t partitions)
{
    struct node_config *config = kv_alloc_zero(1, sizeof *config);
    snprintf(config->name, sizeof config->name, "%s", name);
    config->partitions = partitions;
    config->group_count = partitions + 1;
    config->node_count = 4;
    for (uint16_t i = 0; i < 4; i++) {
        config->nodes[i].node.value = (uint16_t)(i + 1);
    }
    node_config_spread(config, NODE_CONFIG_MEMBERS_DEFAULT);
    return config;
}

static int set_up(void **state)
{
    (void)state;
    strcpy(directory, "/tmp/kv-identity-XXXXXX");
    memset(&error, 0, sizeof error);
    kv_buffer_clear(&told);
    return mkdtemp(directory) == NULL;
}

static int tear_down(void **state)
{
    (void)state;
    char path[96];
    snprintf(path, sizeof path, "%s/IDENTITY", directory);
    (void)unlink(path);
    kv_buffer_close(&told);
    return rmdir(directory);
}

/* The directory is made for node 1 of "demo" with 2 partitions. */
static void make(struct node_identity *ret)
{
    struct node_config *config = config_of("demo", 2);
    node_identity_of(config, (kv_node_id){1}, ret);
    assert_int_equal(node_identity_write(directory, ret, &error), STATUS_OK);
    kv_free(config);
}

static enum status settle(struct node_config *config, uint16_t node)
{
    struct node_identity found;
    assert_int_equal(node_identity_read(directory, &found, &error), STATUS_OK);
    return node_identity_settle(directory, &found, (kv_node_id){node}, config, report, NULL,
                                &error);
}

CASE(what_was_written_is_read)
{
    struct node_identity made, found;
    assert_int_equal(node_identity_read(directory, &found, &error), STATUS_NOT_FOUND);
    make(&made);
    assert_int_equal(node_identity_read(directory, &found, &error), STATUS_OK);
    assert_memory_equal(&made, &found, sizeof made);
}

CASE(the_same_cluster_file_changes_nothing)
{
    struct node_identity made;
    struct node_config *config = config_of("demo", 2), *same = config_of("demo", 2);
    make(&made);
    assert_int_equal(settle(config, 1), STATUS_OK);
    assert_memory_equal(config, same, sizeof *config);
    assert_int_equal(told.size, 0);
    kv_free(config);
    kv_free(same);
}

CASE(other_partitions_are_told_and_those_of_the_directory_count)
{
    struct node_identity made;
    static const uint32_t others[] = {1, 3, 60};
    make(&made);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        struct node_config *config = config_of("demo", others[i]);
        char says[64];
        kv_buffer_clear(&told);
        assert_int_equal(settle(config, 1), STATUS_OK);
        assert_int_equal(config->partitions, 2);
        assert_int_equal(config->group_count, 3);
        assert_memory_equal(config->groups, made.groups, 3 * sizeof made.groups[0]);
        snprintf(says, sizeof says, "created with 2 partitions, but the cluster file says %u",
                 others[i]);
        assert_non_null(strstr(report_text(), says));
        kv_free(config);
    }
}

CASE(other_members_are_told_and_those_of_the_directory_count)
{
    struct node_identity made;
    struct node_config *config = config_of("demo", 2);
    make(&made);
    config->groups[1].members[2].node.value = 1;
    assert_int_equal(settle(config, 1), STATUS_OK);
    assert_memory_equal(config->groups, made.groups, 3 * sizeof made.groups[0]);
    assert_non_null(strstr(report_text(), "nodes 2 3 4 for group 1, but the cluster file says "
                                          "2 3 1"));
    kv_free(config);
}

CASE(the_directory_of_another_node_or_cluster_is_refused)
{
    struct node_identity made;
    struct node_config *config = config_of("demo", 3), *same = config_of("demo", 3);
    struct node_config *other = config_of("test", 2);
    make(&made);
    assert_int_equal(settle(config, 2), STATUS_FOREIGN);
    assert_memory_equal(config, same, sizeof *config);
    assert_non_null(strstr(error.text, "of node 1 of cluster demo, not of node 2 of"));
    assert_int_equal(settle(other, 1), STATUS_FOREIGN);
    assert_non_null(strstr(error.text, "of cluster demo, not of node 1 of cluster test"));
    assert_int_equal(told.size, 0);
    kv_free(config);
    kv_free(same);
    kv_free(other);
}

CASE(lines_of_later_versions_are_kept)
{
    struct node_identity made, found, again;
    make(&made);
    strcpy(made.others, "later: 0123456789abcdef\nsomething: else: with: colons\n");
    assert_int_equal(node_identity_write(directory, &made, &error), STATUS_OK);
    assert_int_equal(node_identity_read(directory, &found, &error), STATUS_OK);
    assert_string_equal(found.others, made.others);
    assert_int_equal(node_identity_write(directory, &found, &error), STATUS_OK);
    assert_int_equal(node_identity_read(directory, &again, &error), STATUS_OK);
    assert_memory_equal(&made, &again, sizeof made);
}

CASE(later_forms_of_log_and_checkpoints_are_refused)
{
    struct node_identity made, found;
    make(&made);
    made.log_version++;
    assert_int_equal(node_identity_write(directory, &made, &error), STATUS_OK);
    assert_int_equal(node_identity_read(directory, &found, &error), STATUS_VERSION);
    assert_non_null(strstr(error.text, "the log of this directory has version 2, but this program "
                                       "supports up to 1"));
    made.log_version--;
    made.state_version = 7;
    assert_int_equal(node_identity_write(directory, &made, &error), STATUS_OK);
    assert_int_equal(node_identity_read(directory, &found, &error), STATUS_VERSION);
    assert_non_null(strstr(error.text, "the checkpoint format of this directory has version 7"));
}

CASE(any_changed_byte_is_noticed)
{
    struct node_identity made, found;
    struct kv_buffer bytes = {0};
    char path[96];
    make(&made);
    snprintf(path, sizeof path, "%s/IDENTITY", directory);
    assert_int_equal(file_load(NULL, path, 65536, &bytes, NULL), STATUS_OK);
    for (size_t i = 0; i < bytes.size; i++) {
        bytes.data[i] ^= 1;
        assert_int_equal(file_replace(NULL, path, kv_buffer_slice(&bytes), NULL), STATUS_OK);
        assert_int_equal(node_identity_read(directory, &found, &error), STATUS_CORRUPT);
        bytes.data[i] ^= 1;
        assert_int_equal(file_replace(NULL, path, kv_slice_of(bytes.data, i), NULL), STATUS_OK);
        assert_int_equal(node_identity_read(directory, &found, &error), STATUS_CORRUPT);
    }
    kv_buffer_close(&bytes);
}

CASES_MAIN(set_up, tear_down)
