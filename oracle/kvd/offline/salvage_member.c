/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_member: opens, copies and closes the cores and the state of one group's replica. */
#include <stdio.h>
#include <unistd.h>

#include "oracle/core/oracle_machine.h"
#include "oracle/kvd/offline/salvage_internal.h"
#include "oracle/kvd/replica/application.h"
#include "partition/kv/kv_machine.h"
#include "partition/placement/placement_passing.h"

struct machine salvage_machine_new(const struct salvage *salvage, kv_group_id group)
{
    return kv_group_equal(group, KV_GROUP_ORACLE) ? oracle_machine_new(salvage->founded, 0)
                                                  : kv_machine_new(group, salvage->founded);
}

void salvage_member_open(const struct salvage *salvage, kv_group_id group, kv_node_id node,
                         struct salvage_member *member)
{
    const struct state_settings settings = {.cluster = salvage->identity.cluster,
                                            .group = group,
                                            .node = node,
                                            .map_bytes = APPLICATION_STATE_BYTES};
    member->machine = salvage_machine_new(salvage, group);
    member->engine = engine_new(group, member->machine, 0);
    member->state = state_new(&settings, member->engine, member->machine);
}

static void close_engine(struct salvage_member *member)
{
    if (member->engine != NULL) {
        engine_destroy(&member->engine); /* the stores stand on what is closed next */
        state_close(&member->state);
    }
}

void salvage_member_close(struct salvage_member *member)
{
    close_engine(member);
    if (member->order != NULL) {
        order_destroy(&member->order);
    }
    kv_buffer_close(&member->gaps);
}

/* The order has no patience, so it never vetoes: the survivor may lack the PLACE of a command that
 * another group has applied. */
struct order *salvage_order_new(struct salvage *salvage, kv_group_id group,
                                const struct wire_config *founders)
{
    const bool is_oracle = kv_group_equal(group, KV_GROUP_ORACLE);
    const struct order_settings settings = {.raft = {.group = group,
                                                     .self = SALVAGE_NODE,
                                                     .election_timeout_us = 300000,
                                                     .heartbeat_us = 100000,
                                                     .bootstrap = *founders},
                                            .group_count = KV_GROUPS_MAX,
                                            .groups = salvage->alone,
                                            .no_fast_path = true,
                                            .oracle_first = true,
                                            .classify = is_oracle ? NULL : placement_classify,
                                            .classify_context = &salvage->command};
    return order_new(&settings, (kv_instant){1});
}

enum status salvage_member_load(struct salvage *salvage, kv_group_id group, const char *path,
                                const struct state_image_source *source,
                                struct salvage_member *member)
{
    struct kv_buffer mark = {0};
    close_engine(member);
    salvage_member_open(salvage, group, SALVAGE_NODE, member);
    enum status status = state_open(member->state, path, &mark, &salvage->error);
    if (status == STATUS_OK && source != NULL) {
        status = state_prepare(member->state, source);
        status = status == STATUS_OK ? state_adopt(member->state, &mark) : status;
    }
    kv_buffer_close(&mark);
    return status;
}

enum status salvage_copy(struct salvage *salvage, kv_group_id group, const char *scratch)
{
    struct salvage_member *member = &salvage->members[group.value];
    char path[SALVAGE_PATH_BYTES], image[SALVAGE_PATH_BYTES];
    struct state_image_source source = {.path = image};
    snprintf(path, sizeof path, "%s/%u", scratch, (unsigned)group.value);
    snprintf(image, sizeof image, "%s/image", scratch);
    enum status status = member->has_checkpoint
                             ? state_dump(member->state, image, &source.bytes, &source.digest)
                             : STATUS_OK;
    if (member->order == NULL) {
        member->order = salvage_order_new(salvage, group, &salvage->alone[group.value]);
    }
    if (status == STATUS_OK) {
        status = salvage_member_load(salvage, group, path, member->has_checkpoint ? &source : NULL,
                                     member);
    }
    if (status != STATUS_OK) {
        snprintf(salvage->error.text, sizeof salvage->error.text,
                 "the checkpoint of group %u on node %u cannot be copied: %s",
                 (unsigned)group.value, (unsigned)member->node.value, status_text(status));
    }
    (void)unlink(image);
    return status;
}
