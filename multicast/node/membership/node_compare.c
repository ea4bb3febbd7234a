/* SPDX-License-Identifier: Apache-2.0 */
/* node_compare: see the header. */
#include "multicast/node/membership/node_compare.h"

#include "multicast/base/assert.h"

void node_compare_sample(struct node_compare *compare, uint64_t position, uint64_t digest)
{
    compare->own[compare->next] = (struct node_sample){position, digest};
    compare->next = (compare->next + 1) % NODE_COMPARE_KEPT;
}

static const struct node_sample *own_at(const struct node_compare *compare, uint64_t position)
{
    for (uint32_t i = 0; i < NODE_COMPARE_KEPT; i++) {
        if (compare->own[i].position == position) {
            return &compare->own[i];
        }
    }
    return NULL;
}

uint32_t node_compare_tell(const struct node_compare *compare,
                           struct node_sample ret[WIRE_COMPARE_SAMPLES_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = 1; i <= NODE_COMPARE_KEPT && count < WIRE_COMPARE_SAMPLES_MAX; i++) {
        const struct node_sample *sample =
            &compare->own[(compare->next + NODE_COMPARE_KEPT - i) % NODE_COMPARE_KEPT];
        if (sample->position != 0) {
            ret[count++] = *sample;
        }
    }
    return count;
}

/* The place of a node among the others. */
static uint32_t place_of(const struct node_compare *compare, kv_node_id node)
{
    uint32_t i = 0;
    while (i < KV_MEMBERS_MAX && compare->others[i].node.value != 0 &&
           !kv_node_equal(compare->others[i].node, node)) {
        i++;
    }
    return i;
}

/* How many others have named this digest at this position, against the own one. */
static uint32_t agreeing(const struct node_compare *compare, struct node_sample sample)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < KV_MEMBERS_MAX; i++) {
        count += compare->others[i].last.position == sample.position &&
                 compare->others[i].last.digest == sample.digest;
    }
    return count;
}

enum node_opinion node_compare_hear(struct node_compare *compare, kv_node_id from, uint32_t voters,
                                    const struct wire_compare *message, uint64_t *ret_at)
{
    const uint32_t place = place_of(compare, from);
    enum node_opinion opinion = NODE_OPINION_NONE;
    if (place == KV_MEMBERS_MAX) {
        return NODE_OPINION_NONE;
    }
    const uint64_t compared = compare->others[place].newest.position;
    const bool has_differed = compare->others[place].newest.differs;
    for (uint32_t i = 0; i < message->count; i++) {
        const struct node_sample theirs = {message->samples[i].position,
                                           message->samples[i].digest};
        const struct node_sample *own = own_at(compare, theirs.position);
        if (theirs.position == 0 || own == NULL) {
            continue;
        }
        compare->others[place].node = from;
        if (theirs.position >= compare->others[place].newest.position) {
            compare->others[place].newest.position = theirs.position;
            compare->others[place].newest.differs = own->digest != theirs.digest;
        }
        if (own->digest == theirs.digest) {
            if (theirs.position >= compare->others[place].last.position) { /* it was rebuilt */
                compare->others[place].last = (struct node_sample){0};
            }
            continue;
        }
        opinion = !has_differed && theirs.position >= compared ? NODE_OPINION_OTHER : opinion;
        compare->others[place].last = theirs;
        *ret_at = theirs.position;
        if (agreeing(compare, theirs) * 2 > voters) {
            return NODE_OPINION_SELF;
        }
    }
    return opinion;
}

kv_node_id node_compare_dissenter(const struct node_compare *compare,
                                  const struct wire_config *members, uint64_t *ret_at)
{
    for (uint32_t i = 0; i < KV_MEMBERS_MAX; i++) {
        const struct wire_config_member *member =
            wire_config_find(members, compare->others[i].node);
        if (compare->others[i].newest.differs && member != NULL && member->voter) {
            *ret_at = compare->others[i].newest.position;
            return member->node;
        }
    }
    return KV_NODE_NONE;
}

uint64_t node_compare_outvotes(const struct node_compare *compare,
                               const struct wire_config *members)
{
    uint64_t at = 0;
    uint32_t alike = 1;
    if (node_compare_dissenter(compare, members, &at).value == 0) {
        return 0;
    }
    for (uint32_t i = 0; i < KV_MEMBERS_MAX; i++) {
        alike += !compare->others[i].newest.differs && compare->others[i].newest.position >= at;
    }
    return 2 * alike > wire_config_voters(members) ? at : 0;
}
