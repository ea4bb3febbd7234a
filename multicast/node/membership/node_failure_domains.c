/* SPDX-License-Identifier: Apache-2.0 */
/* node_failure_domains: finds the groups whose replicas would fail together, and gives other advice
 * on the cluster map. [docs/internals/protocol/elastic.md, N1, N9, N10] */
#include <stdio.h>
#include <string.h>

#include "multicast/base/note.h"
#include "multicast/node/membership/membership_internal.h"

/* The operator is warned from this id on. The remaining ids leave time to plan a new cluster. */
#define NODE_IDS_WARNED 150

struct place {
    char name[NAMES_ENDPOINT_BYTES];
};

/* Return whether two nodes share a failure domain of some kind. If so, *ret is its name. */
typedef bool (*shares_place)(const struct wire_wanted *wanted, kv_node_id a, kv_node_id b,
                             struct place *ret);

static bool share_zone(const struct wire_wanted *wanted, kv_node_id a, kv_node_id b,
                       struct place *ret)
{
    (void)snprintf(ret->name, sizeof ret->name, "%s", wanted->nodes[a.value].zone);
    return wire_share_zone(wire_site_of(wanted, a), wire_site_of(wanted, b));
}

static bool share_machine(const struct wire_wanted *wanted, kv_node_id a, kv_node_id b,
                          struct place *ret)
{
    (void)snprintf(ret->name, sizeof ret->name, "%s", wanted->nodes[a.value].machine);
    return wire_share_machine(wire_site_of(wanted, a), wire_site_of(wanted, b));
}

/* A cluster on loopback is a test, and a machine label overrides the endpoint's host. */
static bool read_host(const struct wire_wanted *wanted, kv_node_id id, struct names_endpoint *ret)
{
    const struct wire_directory_node *node = &wanted->nodes[id.value];
    return node->machine[0] == '\0' && names_parse(node->endpoint, ret) &&
           !names_is_wildcard(ret) && !names_is_loopback_endpoint(node->endpoint);
}

static bool share_host(const struct wire_wanted *wanted, kv_node_id a, kv_node_id b,
                       struct place *ret)
{
    struct names_endpoint first;
    struct names_endpoint second;
    if (!read_host(wanted, a, &first) || !read_host(wanted, b, &second)) {
        return false;
    }
    (void)snprintf(ret->name, sizeof ret->name, "%s", first.host);
    return strcmp(first.host, second.host) == 0;
}

/* Return the most voters that one failure domain has. If they are several, *ret is that domain. */
static uint32_t most_together(const struct wire_wanted *wanted, const struct wire_config *voters,
                              shares_place shares, struct place *ret)
{
    uint32_t most = 1;
    for (uint32_t i = 0; i < voters->count; i++) {
        uint32_t count = 1;
        for (uint32_t k = i + 1; k < voters->count; k++) {
            struct place place;
            if (!shares(wanted, voters->members[i].node, voters->members[k].node, &place)) {
                continue;
            }
            count++;
            if (count > most) {
                most = count;
                *ret = place;
            }
        }
    }
    return most;
}

struct crowds {
    uint32_t count; /* number of such groups */
    uint32_t first; /* the first of those groups */
    struct place place;
};

/* Find the groups with several replicas in one failure domain. With `fatal`, count only those that
 * have no majority elsewhere. */
static struct crowds find_crowds(const struct wire_wanted *wanted, shares_place shares, bool fatal)
{
    struct crowds crowds = {0};
    for (uint32_t g = wanted->group_count; g-- > 0;) {
        struct place place;
        const uint32_t most = most_together(wanted, &wanted->voters[g], shares, &place);
        if (most > 1 && (!fatal || 2 * most >= wanted->voters[g].count)) {
            crowds = (struct crowds){crowds.count + 1, g, place};
        }
    }
    return crowds;
}

static bool leads_oracle(const struct node *node)
{
    const uint8_t position = node->member_of[KV_GROUP_ORACLE.value];
    return position != 0 && raft_role(order_raft(node->members[position - 1].order)) == RAFT_LEADER;
}

static void note_nodes(const struct wire_wanted *wanted, struct kv_buffer *ret)
{
    unsigned last = 0;
    unsigned unlabelled = 0;
    bool has_zones = false;
    for (unsigned id = 1; id <= KV_NODES_MAX; id++) {
        const struct wire_directory_node *entry = &wanted->nodes[id];
        last = entry->state != WIRE_NODE_NONE ? id : last;
        if (entry->state == WIRE_NODE_IN && entry->zone[0] != '\0') {
            has_zones = true;
        } else if (entry->state == WIRE_NODE_IN && unlabelled == 0) {
            unlabelled = id;
        }
    }
    if (has_zones && unlabelled != 0) {
        node_problem(ret, PROBLEM_ZONES_PARTIAL,
                     "only some nodes have a zone, so a majority may share one unnoticed; run "
                     "'kvctl node label %u --zone ZONE', and then 'kvctl node even'",
                     unlabelled);
    }
    if (last >= NODE_IDS_WARNED) {
        node_problem(ret, PROBLEM_NODE_IDS_LOW,
                     "the cluster has used %u of its %u node ids, and never reuses one; restart "
                     "a node that lost its disk under its old id instead of replacing it",
                     last, (unsigned)KV_NODES_MAX);
    }
}

/* Return the group's preference if it names none of its voters, or else "". A voter that is down
 * counts, because that has a finding of its own. */
static const char *unmet_preference(const struct wire_wanted *wanted, kv_group_id group)
{
    const struct wire_config *voters = &wanted->voters[group.value];
    const char *own = wanted->preferences.of[group.value];
    const uint32_t unnamed = own[0] != '\0' ? WIRE_PREFERENCE_BYTES_MAX : WIRE_RANK_UNNAMED;
    for (uint32_t i = 0; i < voters->count; i++) {
        if (wire_preference_rank(wanted, group, voters->members[i].node) < unnamed) {
            return "";
        }
    }
    return own[0] != '\0' ? own : wanted->preferences.of[WIRE_PREFERENCE_OF_ALL];
}

static void note_preferences(const struct wire_wanted *wanted, struct kv_buffer *ret)
{
    for (kv_group_id group = {0}; group.value < wanted->group_count; group.value++) {
        const char *unmet = unmet_preference(wanted, group);
        if (unmet[0] != '\0' && !kv_group_set_has(wanted->retired, group)) {
            node_problem(ret, PROBLEM_PREFERENCE_UNMET,
                         "the leader preference '%s' cannot be met, because group %u has no "
                         "replica there; change it with 'kvctl leader prefer'",
                         unmet, (unsigned)group.value);
            return;
        }
    }
}

void node_failure_domains_notes(const struct node *node, struct kv_buffer *ret)
{
    const struct wire_wanted *wanted = &node->membership->directory.copy.wanted;
    const struct wire_site own = wire_site_of(wanted, node->self);
    if (own.machine[0] != '\0') {
        node_note(ret, NOTE_MACHINE "=%s", own.machine);
    }
    if (own.zone[0] != '\0') {
        node_note(ret, NOTE_ZONE "=%s", own.zone);
    }
    if (!leads_oracle(node)) {
        return; /* so that each problem is reported once */
    }
    note_nodes(wanted, ret);
    note_preferences(wanted, ret);
    struct crowds crowds = find_crowds(wanted, share_machine, /* fatal */ false);
    if (crowds.count > 0) {
        node_problem(ret, PROBLEM_SHARED_MACHINE,
                     "%u of %u groups have several replicas on one machine (group %u on %s), and "
                     "may stop if it fails; run 'kvctl node even', after adding a node on another "
                     "machine if there are fewer machines than replicas",
                     crowds.count, wanted->group_count, crowds.first, crowds.place.name);
    }
    crowds = find_crowds(wanted, share_zone, /* fatal */ true);
    if (crowds.count > 0) {
        node_problem(ret, PROBLEM_SHARED_ZONE,
                     "%u of %u groups would lose their majority with one zone (group %u with %s); "
                     "run 'kvctl node even', after adding a node in another zone if there are "
                     "fewer than three",
                     crowds.count, wanted->group_count, crowds.first, crowds.place.name);
    }
    crowds = find_crowds(wanted, share_host, /* fatal */ true);
    if (crowds.count > 0) {
        node_problem(ret, PROBLEM_SHARED_HOST,
                     "going by the endpoints, %u of %u groups would lose their majority with one "
                     "host (group %u with %s); name each node's machine with 'kvctl node label', "
                     "and run 'kvctl node even'",
                     crowds.count, wanted->group_count, crowds.first, crowds.place.name);
    }
}
