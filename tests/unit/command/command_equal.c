/* SPDX-License-Identifier: Apache-2.0 */
/* command_equal: compares commands and answers field by field, written out so that a field the
 * codec forgets shows. */
#include "tests/support/command_random.h"

#define SAME(field)           (a->field == b->field)
#define SAME_TIMESTAMP(field) (kv_timestamp_compare(a->field, b->field) == 0)
#define SAME_BYTES(field)     (kv_slice_equal(a->field, b->field))

static bool equal_step(const struct wire_step *a, const struct wire_step *b)
{
    return SAME(kind) && SAME(key) && SAME_BYTES(value) && SAME_BYTES(expected) && SAME(number);
}

bool wire_command_equal(const struct wire_command *a, const struct wire_command *b)
{
    bool same = SAME(op) && SAME(key_count) && SAME(value_count) && SAME(number) && SAME(limit) &&
                SAME(exec) && SAME(policy) && SAME(target.value) && SAME(owner_count) &&
                SAME(token.clock.value) && SAME(token.group.value) && SAME(session.clock.value) &&
                SAME(session.group.value) && SAME(no_wait) && SAME(shared) && SAME(ttl_ms) &&
                SAME(guard_count) && SAME(branch_count[0]) && SAME(branch_count[1]);
    for (uint32_t i = 0; same && i < a->owner_count; i++) {
        same = SAME(owners[i]);
    }
    const uint32_t steps = a->guard_count + a->branch_count[0] + a->branch_count[1];
    for (uint32_t i = 0; same && i < steps; i++) {
        same = equal_step(&a->steps[i], &b->steps[i]);
    }
    for (uint32_t i = 0; same && steps > 0 && i < a->key_count; i++) {
        same = SAME(uses[i]);
    }
    for (uint32_t i = 0; same && i < a->key_count; i++) {
        same = SAME_BYTES(keys[i]);
    }
    for (uint32_t i = 0; same && i < a->value_count; i++) {
        same = SAME_BYTES(values[i]);
    }
    return same;
}

static bool equal_place(const struct wire_place *a, const struct wire_place *b)
{
    return SAME(key) && SAME(verdict) && SAME(group.value) && SAME_TIMESTAMP(version);
}

bool wire_answer_equal(const struct wire_answer *a, const struct wire_answer *b)
{
    bool same = SAME(verdict) && SAME(number) && SAME(row_count) && SAME(more) && SAME(hint) &&
                SAME(place_count);
    for (uint32_t i = 0; same && i < a->place_count; i++) {
        same = equal_place(&a->places[i], &b->places[i]);
    }
    for (uint32_t i = 0; same && i < a->row_count; i++) {
        same = SAME_BYTES(rows[i].key) && SAME(rows[i].present) && SAME_BYTES(rows[i].value);
    }
    return same;
}
