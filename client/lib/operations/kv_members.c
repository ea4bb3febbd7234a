/* SPDX-License-Identifier: Apache-2.0 */
/* kv_members: see the header. */
#include "client/lib/operations/kv_members.h"

#include <stdlib.h>
#include <sys/param.h>

#include "client/lib/kv_internal.h"

struct stored_step {
    enum wire_step_kind kind;
    uint32_t key; /* among its member's */
    struct kv_stored value;
    int64_t number;
};

void kv_members_init(struct kv_members *members, enum wire_form form, struct kv_member_key *keys)
{
    memset(members, 0, offsetof(struct kv_members, of));
    members->form = form;
    members->keys = keys;
}

void kv_members_close(struct kv_members *members)
{
    kv_buffer_close(&members->bytes);
    kv_buffer_close(&members->steps);
}

static struct kv_stored store(struct kv_members *members, kv_slice bytes)
{
    const struct kv_stored stored = {(uint32_t)members->bytes.size, (uint32_t)bytes.size};
    kv_buffer_append(&members->bytes, bytes.data, bytes.size);
    return stored;
}

static kv_slice slice_of(const struct kv_members *members, struct kv_stored stored)
{
    return kv_slice_of(members->bytes.data + stored.at, stored.size);
}

void kv_members_add(struct kv_members *members, const struct client_submit *wanted)
{
    const struct wire_command *command = wanted->command;
    const uint32_t steps = wire_command_step_count(command);
    KV_ASSERT(members->count < WIRE_BUNDLE_MEMBERS_MAX);
    KV_ASSERT(command->key_count <= UINT8_MAX && steps <= UINT8_MAX);
    for (uint32_t i = 0; i < command->key_count; i++) {
        struct kv_member_key *key = &members->keys[members->key_count + i];
        key->key = store(members, command->keys[i]);
        key->value =
            command->value_count > 0 ? store(members, command->values[i]) : (struct kv_stored){0};
    }
    for (const struct wire_step *step = command->steps; step < command->steps + steps; step++) {
        const struct stored_step stored = {step->kind, step->key, store(members, step->value),
                                           step->number};
        kv_buffer_append(&members->steps, &stored, sizeof stored);
    }
    members->of[members->count++] = (struct kv_member){
        .call = wanted->context,
        .deadline = wanted->deadline,
        .first_key = (uint16_t)members->key_count,
        .first_step = (uint16_t)members->step_count,
        .form = (uint8_t)command->form,
        .key_count = (uint8_t)command->key_count,
        .no_wait = command->no_wait,
        .lists = {(uint8_t)command->guard_count, (uint8_t)command->branch_count[WIRE_BRANCH_THEN],
                  (uint8_t)command->branch_count[WIRE_BRANCH_ELSE]}};
    members->key_count += command->key_count;
    members->step_count += steps;
}

/* ---- Commands ---- */

/* Each list of the command gets those of these members, one member after another. */
static void copy_steps(const struct kv_members *members, const struct kv_member *first,
                       uint32_t count, struct wire_command *ret)
{
    const struct stored_step *stored = (const void *)members->steps.data;
    for (const struct kv_member *member = first; member < first + count; member++) {
        ret->guard_count += member->lists[0];
        ret->branch_count[WIRE_BRANCH_THEN] += member->lists[1 + WIRE_BRANCH_THEN];
        ret->branch_count[WIRE_BRANCH_ELSE] += member->lists[1 + WIRE_BRANCH_ELSE];
    }
    uint32_t next[] = {0, ret->guard_count, ret->guard_count + ret->branch_count[WIRE_BRANCH_THEN]};
    stored += first->first_step;
    for (const struct kv_member *member = first; member < first + count; member++) {
        for (uint32_t list = 0; list < KV_MEMBERS_LISTS; list++) {
            for (uint32_t s = 0; s < member->lists[list]; s++, stored++) {
                ret->steps[next[list]++] =
                    (struct wire_step){.kind = stored->kind,
                                       .key = stored->key + member->first_key - first->first_key,
                                       .value = slice_of(members, stored->value),
                                       .number = stored->number};
            }
        }
    }
}

static void copy_members(const struct kv_members *members, const struct kv_member *first,
                         uint32_t count, struct wire_command *ret)
{
    const struct kv_member *last = first + count - 1;
    wire_command_reserve(ret, MAX(members->key_count, members->step_count));
    ret->key_count = (uint32_t)(last->first_key + last->key_count - first->first_key);
    ret->value_count = ret->key_count * wire_op_row(ret->op)->values_per_key;
    for (uint32_t i = 0; i < ret->key_count; i++) {
        ret->keys[i] = slice_of(members, members->keys[first->first_key + i].key);
        ret->values[i] = slice_of(members, members->keys[first->first_key + i].value);
    }
    if (ret->op == WIRE_OP_TXN) {
        copy_steps(members, first, count, ret);
    }
}

void kv_members_single(const struct kv_members *members, uint32_t member, struct wire_command *ret)
{
    KV_ASSERT(member < members->count);
    wire_command_begin(ret, wire_bundle_member_op(members->form));
    ret->form = members->of[member].form;
    ret->no_wait = members->of[member].no_wait;
    copy_members(members, &members->of[member], 1, ret);
}

struct sorted_key {
    kv_slice key;
    uint16_t place;
    uint8_t member;
};

static int compare_keys(const void *left, const void *right)
{
    return kv_slice_compare(((const struct sorted_key *)left)->key,
                            ((const struct sorted_key *)right)->key);
}

/* A TXN needs its keys in order. For an MPUT, that saves each replica a search for doubles. */
static void sort_keys(const struct kv_members *members, uint8_t *member_of,
                      struct wire_command *ret)
{
    struct sorted_key *sorted = kv_alloc(ret->key_count * sizeof *sorted);
    uint16_t place_of[WIRE_BUNDLE_ITEMS_MAX];
    uint8_t member = 0;
    for (uint32_t i = 0; i < ret->key_count; i++) {
        if (i - members->of[member].first_key == members->of[member].key_count) {
            member++;
        }
        sorted[i] = (struct sorted_key){ret->keys[i], (uint16_t)i, member};
    }
    qsort(sorted, ret->key_count, sizeof *sorted, compare_keys);
    for (uint32_t i = 0; i < ret->key_count; i++) {
        ret->keys[i] = sorted[i].key;
        ret->values[i] = slice_of(members, members->keys[sorted[i].place].value);
        member_of[i] = sorted[i].member;
        place_of[sorted[i].place] = (uint16_t)i;
    }
    for (uint32_t s = 0; s < members->step_count; s++) {
        ret->steps[s].key = place_of[ret->steps[s].key];
    }
    kv_free(sorted);
}

void kv_members_merge(const struct kv_members *members, bool names,
                      uint8_t room[WIRE_BUNDLE_ITEMS_MAX], struct wire_command *ret)
{
    static const uint8_t ops[] = {
#define X(NAME, OP, ...) [WIRE_##NAME] = WIRE_OP_##OP,
        WIRE_FORM_MAP(X)
#undef X
    };
    KV_ASSERT(members->count > 1 && members->key_count <= WIRE_BUNDLE_ITEMS_MAX);
    wire_command_begin(ret, (enum wire_op)ops[members->form]);
    ret->form = members->form;
    ret->no_wait = true;
    ret->members.are_named = names;
    copy_members(members, members->of, members->count, ret);
    if (wire_form_has_wide_members(members->form)) {
        KV_ASSERT(names);
        sort_keys(members, room, ret);
        ret->members.count = members->count;
        ret->members.of_key = kv_slice_of(room, ret->key_count);
    }
}

/* ---- Answers ---- */

/* [BU10] The rows of the members whose guards held come first. */
static void answer_transactions(kv_client *client, const struct kv_members *members,
                                kv_result result)
{
    const uint64_t failed = (uint64_t)result.number;
    const struct wire_row *rows[WIRE_BRANCHES] = {result.rows, result.rows};
    for (uint32_t m = 0; m < members->count; m++) {
        if ((failed >> m & 1) == 0) {
            rows[WIRE_BRANCH_ELSE] += members->of[m].lists[1 + WIRE_BRANCH_THEN];
        }
    }
    for (uint32_t m = 0; m < members->count; m++) {
        const enum wire_branch branch =
            (failed >> m & 1) == 0 ? WIRE_BRANCH_THEN : WIRE_BRANCH_ELSE;
        result.number = branch == WIRE_BRANCH_THEN;
        result.rows = rows[branch];
        result.count = members->of[m].lists[1 + branch];
        rows[branch] += result.count;
        kv_call_back(client, members->of[m].call, KV_OK, &result);
    }
}

struct client_tally kv_members_tally(const struct kv_members *members)
{
    struct client_tally sum = members->of[0].call->tally;
    for (uint32_t m = 1; m < members->count; m++) {
        client_tally_add(&sum, members->of[m].call->tally);
    }
    return sum;
}

void kv_members_answer(kv_client *client, const struct kv_members *members,
                       const struct client_completion *completion)
{
    const enum wire_op op = wire_bundle_member_op(members->form);
    kv_result result = kv_result_of(completion);
    if (op == WIRE_OP_TXN) {
        answer_transactions(client, members, result);
        return;
    }
    for (uint32_t m = 0; m < members->count; m++) {
        kv_status status = KV_OK;
        if (op == WIRE_OP_GET) {
            result.rows = &completion->answer->rows[m];
            result.count = result.rows->present ? 1 : 0;
            status = result.rows->present ? KV_OK : KV_NOT_FOUND;
        }
        if (status != KV_OK) {
            kv_note_status(client, status);
        }
        kv_call_back(client, members->of[m].call, status, &result);
    }
}
