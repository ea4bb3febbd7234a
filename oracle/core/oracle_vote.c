/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_vote: the oracle's part in commands to it and partitions: it refuses to let pinned keys move, and keeps the map. [P5, P7,
 * P8, D3, D6] */
#include "oracle/core/oracle_internal.h"

static bool concerns(const struct oracle_machine *machine, uint32_t i)
{
    return wire_command_duties(&machine->command, i, KV_GROUP_ORACLE, machine->context.destinations,
                               machine->partitions) != 0;
}

/* Whether the oracle runs it in a client's name. */
static bool is_for_client(kv_message_id id)
{
    return kv_message_id_is_execution(id) && !kv_message_id_is_own(id);
}

static bool has_lease(enum wire_op op)
{
    return wire_op_is_lock(op) || wire_op_is_session(op);
}

enum wire_verdict oracle_vote(struct oracle_machine *machine)
{
    const struct wire_command *command = &machine->command;
    const bool per_key = wire_op_is_per_key(command->op);
    /* Then the pins are its own. */
    const bool execution =
        is_for_client(machine->context.id) && !wire_command_has_token(command) &&
        oracle_wait_queue_find(&machine->wait_queue, machine->context.id) == NULL;
    enum wire_verdict verdict = WIRE_VERDICT_OK;
    placement_vote_begin(&machine->own);
    if (wire_op_is_passage(command->op)) {
        return oracle_passage_vote(machine);
    }
    if (wire_command_goes_to_all(command) &&
        machine->context.destinations.bits !=
            kv_group_set_up_to(machine->directory.partitions).bits) {
        return WIRE_VERDICT_STALE; /* B9 */
    }
    if (command->op == WIRE_OP_TAGS) {
        return oracle_tags_vote(machine);
    }
    if (command->op == WIRE_OP_LOCK && oracle_wait_queue_is_ahead(machine)) {
        return WIRE_VERDICT_LOCKED; /* LW3 */
    }
    if (has_lease(command->op)) {
        return oracle_lease_vote(machine);
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (!concerns(machine, i)) {
            continue;
        }
        if (oracle_tags_forbid(machine, command, i)) {
            return per_key ? WIRE_VERDICT_UNSUPPORTED
                           : WIRE_VERDICT_PINNED; /* until it comes as an EXEC */
        }
        if (command->op == WIRE_OP_CREATE && oracle_is_placed(machine, command->keys[i])) {
            placement_vote_item(&machine->own, i, WIRE_VERDICT_EXISTS); /* home says the same */
        } else if (!execution && oracle_is_pinned(machine, command->keys[i])) {
            if (per_key) {
                placement_vote_item(&machine->own, i, WIRE_VERDICT_PINNED); /* D6 */
            } else {
                verdict = WIRE_VERDICT_PINNED;
            }
        }
    }
    return verdict;
}

void oracle_payload(struct oracle_machine *machine, struct kv_buffer *ret)
{
    if (machine->command.op == WIRE_OP_BIRTH) {
        oracle_birth_payload(machine, ret);
    } else {
        placement_vote_encode(&machine->own, ret);
    }
}

static void add_votes(struct oracle_machine *machine, const struct machine_vote *votes,
                      uint32_t count)
{
    bool said_no = false;
    for (uint32_t i = 0; i < count; i++) {
        said_no = said_no || kv_group_equal(votes[i].group, machine->context.group);
    }
    placement_tally_begin(&machine->tally, &machine->command);
    if (!said_no) {
        const enum wire_verdict verdict = oracle_vote(machine);
        KV_ASSERT(verdict ==
                  WIRE_VERDICT_OK); /* it was, at its turn, and nobody pinned anything since */
        placement_tally_add(&machine->tally, WIRE_VERDICT_OK, &machine->own);
    }
    for (uint32_t i = 0; i < count; i++) {
        placement_tally_add_payload(&machine->tally, &votes[i], &machine->others);
    }
}

static void place_keys(struct oracle_machine *machine)
{
    const struct wire_command *command = &machine->command;
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (machine->tally.keys[i].verdict == WIRE_VERDICT_OK && concerns(machine, i)) {
            oracle_place(machine, command->keys[i], command->target); /* DELETE: nowhere */
        }
    }
}

static bool exists_after(const struct oracle_machine *machine, uint32_t i)
{
    return machine->command.policy == WIRE_POLICY_BORROW
               ? machine->tally.keys[i].present /* as the target reports */
               : placement_present_after(&machine->tally, i);
}

static void place_accessed(struct oracle_machine *machine)
{
    const struct wire_command *command = &machine->command;
    for (uint32_t i = 0; i < command->key_count; i++) {
        const bool exists = exists_after(machine, i);
        const bool moves =
            command->policy == WIRE_POLICY_MOVE && command->owners[i] != command->target.value;
        if (!concerns(machine, i)) {
            continue;
        }
        if (!exists &&
            (machine->tally.keys[i].present || oracle_is_placed(machine, command->keys[i]))) {
            oracle_place(machine, command->keys[i], (kv_group_id){0});
        } else if (!exists) {
            continue; /* it was not there before either */
        } else if (moves) {
            oracle_place(machine, command->keys[i], command->target);
        }
    }
}

static void unplace(void *machine, kv_slice key)
{
    if (oracle_is_placed(machine, key)) {
        oracle_place(machine, key, (kv_group_id){0});
    }
}

/* Who asked the oracle learns where the keys are: so it will not have to ask again. A key that does not concern the oracle is not
 * held here, so the map says nothing certain about it; but it is where the command says, or its owner would have said no. */
static void answer_places(struct oracle_machine *machine, struct wire_answer *ret)
{
    for (uint32_t i = 0; i < machine->command.key_count; i++) {
        struct wire_place *place = &ret->places[ret->place_count++];
        kv_timestamp version;
        *place = (struct wire_place){.key = i, .verdict = WIRE_VERDICT_OK};
        place->group = concerns(machine, i)
                           ? oracle_place_of(machine, machine->command.keys[i], &version)
                           : (kv_group_id){machine->command.owners[i]};
        place->version = machine->context.timestamp;
    }
}

/* [L6] A key that is held is where its lock says. So STALE means that it is away from home and was to be removed. */
static enum wire_verdict keep_held_places(const struct wire_command *command,
                                          struct wire_answer *ret)
{
    if (command->refuses_moved && ret->verdict == WIRE_VERDICT_STALE) {
        wire_answer_begin(ret, WIRE_VERDICT_UNSUPPORTED);
    }
    for (uint32_t i = 0; i < ret->place_count; i++) {
        if (ret->places[i].verdict == WIRE_VERDICT_STALE) {
            ret->places[i] =
                (struct wire_place){.key = ret->places[i].key,
                                    .verdict = command->refuses_moved ? WIRE_VERDICT_UNSUPPORTED
                                                                      : WIRE_VERDICT_LOCK_LOST};
        }
    }
    ret->verdict = ret->verdict == WIRE_VERDICT_STALE ? WIRE_VERDICT_LOCK_LOST : ret->verdict;
    return ret->verdict;
}

/* The waiter whose next dispatch is open, or NULL. */
static struct oracle_waiter *dispatched_waiter(const struct oracle_machine *machine)
{
    const kv_message_id id = machine->context.id;
    struct oracle_waiter *waiter =
        is_for_client(id) ? oracle_wait_queue_find(&machine->wait_queue, id) : NULL;
    return waiter != NULL && id.attempt == (waiter->id.attempt | (waiter->dispatches + 1)
                                                                     << KV_ATTEMPT_DISPATCH_SHIFT)
               ? waiter
               : NULL;
}

/* [lock-waits.md] A GET's NOT_FOUND is recorded as OK without a row, and libkv reads it so. That
 * must stay: records are in the digest, and a replica of 0.6 has to record the same answer. */
static enum machine_outcome end_dispatch(struct oracle_machine *machine,
                                         struct oracle_waiter *waiter, enum wire_verdict verdict,
                                         struct wire_answer *ret)
{
    const enum machine_outcome outcome = oracle_wait_queue_on_dispatch(machine, waiter, &verdict);
    if (verdict != ret->verdict) {
        wire_answer_begin(ret, verdict);
    }
    return outcome;
}

void oracle_execute_dismissal(struct oracle_machine *machine, const struct machine_vote *votes,
                              uint32_t count, struct wire_answer *ret)
{
    struct oracle_waiter *waiter = dispatched_waiter(machine);
    ret->verdict = count > 0 ? votes[0].verdict : WIRE_VERDICT_DEFERRED; /* a NO is its own */
    if (waiter != NULL) {
        (void)end_dispatch(machine, waiter, ret->verdict, ret);
    }
}

/* [LW2] A command that was willing to wait has met a lock. Only a LOCK and an EXEC hold all of
 * their keys here; the client of any other one sends an EXEC after the third PINNED. */
static enum machine_outcome on_lock_met(struct oracle_machine *machine, struct wire_answer *ret)
{
    const bool is_exec = oracle_exec_is_open(machine);
    const bool may_join = is_exec || machine->command.op == WIRE_OP_LOCK;
    if (is_exec) {
        (void)oracle_exec_end(machine, WIRE_VERDICT_LOCKED);
    }
    if (may_join && oracle_wait_queue_join(machine)) {
        return MACHINE_PENDING;
    }
    wire_answer_begin(ret, may_join ? WIRE_VERDICT_DEFERRED : WIRE_VERDICT_PINNED);
    return MACHINE_DONE;
}

/* A LOCK that is also STALE joins all the same, or later ones would overtake it. A command with
 * ranges never waits (SN15). */
static bool has_met_lock(const struct oracle_machine *machine, const struct machine_vote *votes,
                         uint32_t count, enum wire_verdict verdict)
{
    const struct wire_command *command = &machine->command;
    const bool is_stale_lock = verdict == WIRE_VERDICT_STALE && command->op == WIRE_OP_LOCK &&
                               machine->context.has_wait_queue;
    bool is_locked = false;
    for (uint32_t i = 0; i < count; i++) {
        is_locked = is_locked || votes[i].verdict == WIRE_VERDICT_LOCKED;
    }
    return is_locked && (verdict == WIRE_VERDICT_LOCKED || is_stale_lock) && !command->no_wait &&
           command->ranges.count == 0 && !kv_message_id_is_own(machine->context.id);
}

enum machine_outcome oracle_execute_shared(struct oracle_machine *machine,
                                           const struct machine_vote *votes, uint32_t count,
                                           struct wire_answer *ret)
{
    add_votes(machine, votes, count);
    enum wire_verdict verdict = placement_verdict(&machine->tally);
    if (has_lease(machine->command.op)) {
        oracle_lease_execute(machine, verdict);
    }
    oracle_gap_on_fence(machine, verdict);
    if (verdict != WIRE_VERDICT_OK) {
        placement_answer_no(&machine->tally, verdict, ret);
    } else if (has_lease(machine->command.op)) {
        answer_places(machine, ret);
    } else if (wire_op_is_per_key(machine->command.op)) {
        place_keys(machine);
        placement_answer_keys(&machine->tally, machine->context.timestamp, ret);
        verdict = ret->verdict;
    } else {
        place_accessed(machine);
        if (machine->command.ranges.count > 0) {
            placement_delete_ranges(&machine->tally, machine->places.placed, unplace, machine);
        }
        placement_answer_rows(&machine->tally, ret);
        if (ret->verdict == WIRE_VERDICT_OK) {
            answer_places(machine, ret);
        }
    }
    if (machine->command.home_count > 0 && wire_command_is_inside(&machine->command) &&
        wire_command_keeps_places(&machine->command)) {
        verdict = keep_held_places(&machine->command, ret);
    }
    if (machine->command.op == WIRE_OP_MOVE && wire_command_is_own(&machine->command)) {
        oracle_drive_moved(machine, ret);
    }
    struct oracle_waiter *waiter = dispatched_waiter(machine);
    if (waiter != NULL) {
        return end_dispatch(machine, waiter, verdict, ret);
    }
    if (verdict != WIRE_VERDICT_OK && has_met_lock(machine, votes, count, verdict)) {
        return on_lock_met(machine, ret);
    }
    return is_for_client(machine->context.id) ? oracle_exec_end(machine, verdict) : MACHINE_DONE;
}
