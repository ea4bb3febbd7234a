/* SPDX-License-Identifier: Apache-2.0 */
/* footprint: one function per question. */
#include "partition/command/footprint.h"

#include "multicast/base/assert.h"

bool wire_command_is_inside(const struct wire_command *command)
{
    return wire_command_has_token(command) &&
           (wire_op_runs_under_lock(command->op) || command->op == WIRE_OP_REVOKE);
}

/* The partition that key i is brought to, if the command brings it anywhere: else 0. */
static kv_group_id moves_to(const struct wire_command *command)
{
    const bool moves =
        wire_op_has(command->op, WIRE_TRAIT_TARGET) || command->policy == WIRE_POLICY_MOVE;
    return moves ? command->target : KV_GROUP_ORACLE;
}

/* Who is concerned with a key, given what the command does to it. */
struct parties {
    kv_group_id owner, home, target; /* target 0: none */
    bool places;                     /* stub and map may change */
};

static struct parties parties_of(const struct wire_command *command, uint32_t i,
                                 kv_group_set destinations, uint32_t partitions)
{
    struct parties parties = {.owner = wire_command_owner(command, i, destinations),
                              .home = command->home_count > 0
                                          ? (kv_group_id){command->homes[i]}
                                          : wire_home_of(command->keys[i], partitions),
                              .target = moves_to(command)};
    const bool away = !kv_group_equal(parties.owner, parties.home);
    if (command->op == WIRE_OP_CREATE) {
        parties.owner = parties.home; /* which knows whether it exists */
        parties.places = !kv_group_equal(parties.target, parties.home);
    } else if (parties.target.value != 0) {
        parties.places = !kv_group_equal(parties.target, parties.owner) ||
                         (away && (wire_command_use(command, i) & WIRE_USE_REMOVE) != 0);
    } else {
        parties.places = away && (wire_command_use(command, i) & WIRE_USE_REMOVE) != 0;
    }
    return parties;
}

/* [locks.md, L13] */
static bool locks_homes(const struct wire_command *command)
{
    return command->holds_homes && wire_op_is_lock(command->op) && !command->shared;
}

unsigned wire_command_all_duties(const struct wire_command *command, uint32_t i, kv_group_id group,
                                 kv_group_set destinations, uint32_t partitions)
{
    const struct parties parties = parties_of(command, i, destinations, partitions);
    unsigned duties = 0;
    if (kv_group_equal(group, KV_GROUP_ORACLE)) {
        return parties.places ? WIRE_DUTY_ORACLE : 0;
    }
    if (kv_group_equal(group, parties.owner) && command->op != WIRE_OP_CREATE) {
        duties |= WIRE_DUTY_OWNER;
    }
    if (kv_group_equal(group, parties.home) &&
        (parties.places || command->op == WIRE_OP_CREATE || locks_homes(command))) {
        duties |= WIRE_DUTY_HOME;
    }
    const bool comes = parties.target.value != 0 && !kv_group_equal(parties.target, parties.owner);
    const bool lent =
        command->policy == WIRE_POLICY_BORROW && !kv_group_equal(command->target, parties.owner);
    if ((comes && kv_group_equal(group, parties.target)) ||
        (command->op == WIRE_OP_CREATE && kv_group_equal(group, parties.target)) ||
        (lent && kv_group_equal(group, command->target))) {
        duties |= WIRE_DUTY_TARGET;
    }
    return duties;
}

bool wire_command_writes(const struct wire_command *command, uint32_t i, kv_group_id group,
                         kv_group_set destinations, uint32_t partitions)
{
    if (wire_command_use(command, i) != WIRE_USE_READ) {
        return true;
    }
    const unsigned duties = wire_command_duties(command, i, group, destinations, partitions);
    if (duties == WIRE_DUTY_OWNER) {
        return !wire_command_key_stays(command, i) &&
               parties_of(command, i, destinations, partitions).places;
    }
    if (duties == WIRE_DUTY_TARGET && command->policy == WIRE_POLICY_BORROW) {
        return false;
    }
    return true; /* P10 */
}

void wire_command_name_homes(struct wire_command *command, const struct wire_homes *homes,
                             uint32_t partitions)
{
    bool named = command->target.value > partitions;
    for (uint32_t i = 0; i < command->key_count; i++) {
        const kv_slice key = command->keys[i];
        const uint32_t bucket = wire_bucket_of(key);
        command->homes[i] = homes->of[wire_has_tag(key) ? wire_bucket_in(homes, key) : bucket];
        named = named || command->homes[i] != 1 + bucket % partitions ||
                (i < command->owner_count && command->owners[i] > partitions);
    }
    command->home_count = named ? command->key_count : 0;
}

void wire_command_begin_passage(struct wire_command *command, enum wire_op op,
                                struct wire_passage passage)
{
    wire_command_begin(command, op);
    command->number =
        (passage.bucket * KV_GROUPS_MAX + passage.from.value) * KV_GROUPS_MAX + passage.to.value;
}

struct wire_passage wire_command_passage(const struct wire_command *command)
{
    const uint64_t number = (uint64_t)command->number;
    return (struct wire_passage){.bucket = number / KV_GROUPS_MAX / KV_GROUPS_MAX % KV_BUCKETS,
                                 .from = {number / KV_GROUPS_MAX % KV_GROUPS_MAX},
                                 .to = {number % KV_GROUPS_MAX}};
}

static kv_group_set passage_destinations(const struct wire_command *command)
{
    const struct wire_passage passage = wire_command_passage(command);
    kv_group_set set = kv_group_set_of(passage.to);
    if (command->op != WIRE_OP_COPY) {
        set.bits |= kv_group_set_of(KV_GROUP_ORACLE).bits | kv_group_set_of(passage.from).bits;
    }
    return set;
}

static bool fits_passage(const struct wire_command *command, kv_group_set destinations)
{
    const int groups = command->op == WIRE_OP_HANDOVER ? 3 : command->op == WIRE_OP_BIRTH ? 2 : 1;
    return wire_command_passage(command).to.value != 0 &&
           destinations.bits == passage_destinations(command).bits &&
           kv_group_set_count(destinations) == groups;
}

bool wire_command_goes_to_all(const struct wire_command *command)
{
    return wire_op_has(command->op, WIRE_TRAIT_TO_ALL) ||
           (command->op == WIRE_OP_SESSION_CLOSE && wire_command_has_token(command));
}

kv_group_set wire_command_destinations(const struct wire_command *command, uint32_t partitions)
{
    kv_group_set set = {0};
    if (wire_command_goes_to_all(command)) {
        return kv_group_set_up_to(partitions);
    }
    if (wire_op_is_passage(command->op)) {
        return passage_destinations(command);
    }
    if (command->exec) {
        return kv_group_set_of(KV_GROUP_ORACLE);
    }
    KV_ASSERT(command->owner_count == command->key_count);
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (wire_command_key_stays(command, i)) {
            set.bits |= kv_group_set_of((kv_group_id){command->owners[i]}).bits;
            continue;
        }
        const struct parties parties = parties_of(command, i, set, partitions);
        set.bits |= kv_group_set_of(parties.owner).bits;
        if (parties.target.value != 0) {
            set.bits |= kv_group_set_of(parties.target).bits;
        }
        if (parties.places || locks_homes(command)) {
            set.bits |= kv_group_set_of(KV_GROUP_ORACLE).bits | kv_group_set_of(parties.home).bits;
        }
    }
    if (command->policy == WIRE_POLICY_BORROW) {
        set.bits |= kv_group_set_of(command->target).bits;
    }
    if (wire_op_is_lock(command->op)) {
        set.bits |= kv_group_set_of(KV_GROUP_ORACLE).bits;
    }
    if (command->ranges.count > 0) {
        /* [SN15, SN17] With one partition the oracle takes part too, so that there are votes.
         * [SN23] Ranges with homes need no votes, and none of their keys is placed. */
        const bool oracle = !wire_ranges_have_homes(&command->ranges) &&
                            (wire_ranges_delete(&command->ranges) || command->ranges.span == 1);
        set.bits |= wire_ranges_partitions(&command->ranges).bits;
        set.bits |= oracle ? kv_group_set_of(KV_GROUP_ORACLE).bits : 0;
    }
    return set;
}

/* The destinations of a command without owners, which has to stay within one partition. */
static bool fits_alone(const struct wire_command *command, kv_group_set destinations,
                       uint32_t partitions)
{
    const kv_group_id group = wire_command_owner(command, 0, destinations);
    if (command->policy == WIRE_POLICY_EXCHANGE && command->op != WIRE_OP_TXN &&
        wire_op_is_access(command->op)) {
        return true; /* nearly every command: removes nothing, moves nothing */
    }
    if (command->policy != WIRE_POLICY_EXCHANGE && !kv_group_equal(command->target, group)) {
        return false;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        const struct parties parties = parties_of(command, i, destinations, partitions);
        if (parties.places || !kv_group_equal(parties.owner, group) ||
            (parties.target.value != 0 && !kv_group_equal(parties.target, group))) {
            return false;
        }
    }
    return true;
}

/* Who names homes knows that there may be more. Whether they are born is asked before it is ordered. */
static bool is_partition(const struct wire_command *command, kv_group_id group, uint32_t partitions)
{
    return group.value >= 1 && (group.value <= partitions || command->home_count > 0);
}

/* A message without keys, or one by which the oracle is to run a command. `execution`: of a group in its own name. */
static bool fits_oracle(const struct wire_command *command, bool on_keys, kv_group_set destinations,
                        bool execution)
{
    if (command->op == WIRE_OP_TICK || command->op == WIRE_OP_PRUNE) {
        return execution && kv_group_set_count(destinations) == 1;
    }
    if (wire_op_is_setting(command->op)) {
        return execution && kv_group_set_count(destinations) == 1 &&
               !kv_group_set_has(destinations, KV_GROUP_ORACLE);
    }
    if (command->op == WIRE_OP_SESSION_END_PART) {
        return execution && kv_group_set_has(destinations, KV_GROUP_ORACLE) &&
               kv_group_set_count(destinations) > 1;
    }
    if (wire_op_is_passage(command->op)) {
        return execution && fits_passage(command, destinations);
    }
    if (wire_op_is_of_calls(command->op)) {
        return wire_call_fits(command, destinations, execution);
    }
    const bool only_read = wire_op_has(command->op, WIRE_TRAIT_UNORDERED);
    const bool own = wire_op_has(command->op, WIRE_TRAIT_OWN);
    return destinations.bits == kv_group_set_of(KV_GROUP_ORACLE).bits &&
           (!execution || command->op == WIRE_OP_DIRECTORY || command->exec) &&
           (command->exec ? on_keys && !own : !only_read);
}

bool wire_command_fits(const struct wire_command *command, kv_group_set destinations,
                       bool execution, uint32_t partitions)
{
    const kv_group_set oracle = kv_group_set_of(KV_GROUP_ORACLE);
    const bool on_keys = wire_op_is_on_keys(command->op);
    const bool expires = command->op == WIRE_OP_EXPIRE;
    if ((command->target.value != 0 && !is_partition(command, command->target, partitions)) ||
        (command->form != WIRE_FORM_PLAIN &&
         (command->op == WIRE_OP_GET || command->op == WIRE_OP_MGET)) ||
        command->view.id != 0) {
        return false;
    }
    if (wire_command_goes_to_all(command)) {
        /* All that there were at some time: the oracle judges whether there are more [B9]. */
        return (destinations.bits & (destinations.bits + 1)) == 0 &&
               destinations.bits >= kv_group_set_up_to(partitions).bits &&
               execution == wire_op_has(command->op, WIRE_TRAIT_OWN);
    }
    if (!on_keys || command->exec) {
        return fits_oracle(command, on_keys, destinations, execution);
    }
    if (wire_op_has(command->op, WIRE_TRAIT_OWN) && !execution) {
        return false; /* nobody but a group itself */
    }
    for (uint32_t i = 0; i < command->owner_count; i++) {
        if (!is_partition(command, (kv_group_id){command->owners[i]}, partitions)) {
            return false;
        }
    }
    if (command->ranges.count > 0) {
        return !execution && command->owner_count == command->key_count &&
               command->ranges.span >= partitions &&
               wire_command_destinations(command, partitions).bits == destinations.bits;
    }
    if (command->owner_count == 0) {
        return execution == expires && !wire_op_is_lock(command->op) &&
               kv_group_set_count(destinations) == 1 && destinations.bits != oracle.bits &&
               fits_alone(command, destinations, partitions);
    }
    kv_group_set wanted = wire_command_destinations(command, partitions);
    if (wire_command_is_inside(command) && !wire_op_is_lock(command->op) &&
        kv_group_set_has(wanted, KV_GROUP_ORACLE) && !(execution && command->holds_homes)) {
        return false; /* a key that is held keeps its place [locks.md, L6] */
    }
    if (execution && !expires) {
        wanted.bits |= oracle.bits;
    }
    if (command->trimmed_for.value != 0 && kv_group_set_has(wanted, KV_GROUP_ORACLE)) {
        return false; /* the oracle passes one body on to all [TR1] */
    }
    return wanted.bits == destinations.bits && kv_group_set_count(destinations) > 1;
}

kv_group_id wire_command_replier(const struct wire_command *command, kv_group_set destinations)
{
    if (kv_group_set_has(destinations, KV_GROUP_ORACLE)) {
        return KV_GROUP_ORACLE;
    }
    if (command->policy == WIRE_POLICY_BORROW) {
        return command->target;
    }
    return wire_command_owner(command, 0, destinations);
}

void wire_command_begin_directory(struct wire_command *command, const struct wire_directory *next,
                                  struct kv_buffer *room)
{
    kv_buffer_clear(room);
    wire_directory_encode(next, room);
    wire_command_begin(command, WIRE_OP_DIRECTORY);
    command->keys[command->key_count++] = kv_slice_of_text("wanted");
    command->values[command->value_count++] = kv_buffer_slice(room);
}
