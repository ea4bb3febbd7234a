/* SPDX-License-Identifier: Apache-2.0 */
/* kv_machine: the slots of machine.h. */
#include "partition/command/frozen.h"
#include "partition/kv/kv_fetch.h"
#include "partition/command/lifetime.h"
#include "partition/engine/old_logs.h"
#include "partition/kv/kv_internal.h"

/* A read that is not ordered touches this partition only, whatever else it could mean. */
static bool opens_read(struct kv_machine *machine, struct machine_footprint *ret)
{
    const struct wire_command *command = &machine->command;
    if (command->op == WIRE_OP_FROZEN) {
        machine_footprint_clear(ret);
        return true;
    }
    const bool is_past = command->op == WIRE_OP_PAST; /* needs a position, as a view does */
    const bool opens = command->op == WIRE_OP_VIEW || is_past;
    if (wire_op_has_bounds(command->op) || command->view.id != 0) {
        ret->count = 0;
        ret->cuts = false;
        ret->everything = opens || command->view.id == 0; /* a view waits for nothing */
        ret->view = (struct machine_view){
            .kind = MACHINE_VIEW_ROWS,
            .from = command->keys[0],
            .to = command->keys[1],
            .keeps = opens,
            .repeats = command->op == WIRE_OP_VIEW && (command->number & WIRE_VIEW_ALONE) == 0,
            .strict = is_past || (opens && (command->number & WIRE_VIEW_FOR_WATCH) != 0)};
        return true;
    }
    if (!wire_op_is_access(command->op) || command->exec || command->owner_count > 0 ||
        command->policy != WIRE_POLICY_EXCHANGE ||
        (command->ranges.count > 0 && command->op != WIRE_OP_MGET)) {
        return false;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (wire_command_use(command, i) != WIRE_USE_READ) {
            return false;
        }
    }
    placement_footprint(command, &machine->context, machine->partitions, ret);
    if (command->ranges.count > 0) {
        ret->elastic.ranges = &command->ranges;
    }
    return true;
}

static bool kv_machine_open(void *state, const struct machine_context *context, kv_slice body,
                            struct machine_footprint *ret)
{
    struct kv_machine *machine = state;
    const struct wire_command *command = &machine->command;
    machine->context = *context;
    machine->stale = false;
    machine->plain = false;
    machine->executed = false;
    if (context->again) {
        wire_command_decode_again(body, &machine->command);
    } else if (wire_command_decode(body, &machine->command) != STATUS_OK) {
        return false;
    }
    if (context->level < REPLAY_LEVEL_GRANTS &&
        (command->caller.name.size > 0 ||
         (command->is_read_only && context->level < REPLAY_LEVEL_RESULTS))) {
        return false;
    }
    if ((context->level < WIRE_LEVEL_LIFETIMES && wire_command_needs_lifetimes(command)) ||
        (context->level < WIRE_LEVEL_MEMBERS && command->members.are_named) ||
        (context->level < WIRE_LEVEL_BUCKETS && wire_form_marks(command->form)) ||
        (context->level < WIRE_LEVEL_FINDING && command->finds != 0)) {
        return false;
    }
    if (context->read) {
        machine->keeps = true;
        return opens_read(machine, ret);
    }
    machine->changes.inside = wire_command_is_inside(command);
    machine->changes.may_have_waited = !context->has_wait_queue;
    machine->changes.in_order = context->in_order;
    /* [freeze.md, FZ6] Only the list at the delivery counts, because replicas agree on it. */
    const bool is_frozen = machine->frozen.list.count > 0 && !context->again &&
                           !context->admitting &&
                           wire_command_find_freeze(command, &machine->frozen.list) != NULL;
    if (wire_op_is_of_calls(command->op)) {
        const bool is_open = kv_calls_open(machine, ret);
        ret->elastic.frozen = is_frozen;
        ret->elastic.recorded = machine->history.count > 0;
        return is_open;
    }
    const bool ticks = command->op == WIRE_OP_TICK;
    const bool own = wire_command_is_own(command);
    if (kv_session_is_none(context->id.session) != ticks ||
        kv_message_id_is_own(context->id) != own) {
        return false; /* a registration goes to the oracle; and nobody else says so */
    }
    if (!context->again &&
        (command->exec ||
         !wire_command_fits(command, context->destinations, kv_message_id_is_execution(context->id),
                            machine->partitions))) {
        return false;
    }
    if (wire_op_is_passage(command->op)) {
        machine->keeps = true;
        kv_buffer_clear(&machine->report);
        placement_passage(command, context, machine->bucket_variable, ret);
        if (command->op == WIRE_OP_HANDOVER) {
            static const struct machine_calls answers_some = {.kind = MACHINE_CALLS_OTHER};
            ret->calls = &answers_some;
            placement_take_births(false, ret); /* which tells whether tags count */
        }
        return true;
    }
    if (command->op == WIRE_OP_TAGS) {
        placement_tags(context, ret);
        return true;
    }
    if (command->op == WIRE_OP_PRUNE) {
        placement_prune_footprint(ret);
        return true;
    }
    if (wire_op_is_setting(command->op)) {
        machine_footprint_clear(ret);
        ret->elastic.at_once = true;
        return true;
    }
    placement_footprint(command, context, machine->partitions, ret);
    kv_lives_open(machine, ret);
    if (wire_command_borrows(command)) {
        kv_borrow_open(machine, ret);
    }
    ret->elastic.frozen = is_frozen;
    ret->elastic.recorded = machine->history.count > 0;
    return true;
}

static enum wire_verdict kv_machine_vote(void *state)
{
    struct kv_machine *machine = state;
    const enum wire_op op = machine->command.op;
    if (op == WIRE_OP_TAGS) {
        return kv_tags_vote(machine);
    }
    if (wire_command_borrows(&machine->command) && kv_borrow_runs_here(machine)) {
        return WIRE_VERDICT_OK; /* [BC5] Nobody gets this vote, so the keys are judged later. */
    }
    return op == WIRE_OP_MARK || op == WIRE_OP_SESSION_CLOSE || wire_op_is_passage(op)
               ? WIRE_VERDICT_OK
               : kv_vote(machine);
}

static void kv_machine_payload(void *state, kv_group_id to, struct kv_buffer *ret)
{
    struct kv_machine *machine = state;
    const bool executes = machine->command.policy == WIRE_POLICY_BORROW &&
                          kv_group_equal(machine->command.target, machine->group) &&
                          !kv_group_equal(to, machine->group);
    if (wire_op_is_passage(machine->command.op)) {
        kv_buffer_append(ret, machine->report.data,
                         kv_group_equal(to, KV_GROUP_ORACLE) ? machine->report.size : 0);
    } else if (executes) {
        kv_execute_report(machine, to, ret);
    } else if (machine->command.op != WIRE_OP_TAGS &&
               machine->command.op != WIRE_OP_SESSION_CLOSE) {
        kv_vote_payload(machine, to, ret);
    }
}

static enum wire_verdict kv_machine_decide(void *state, struct kv_buffer *ret)
{
    const struct kv_machine *machine = state;
    return machine->command.ranges.count > 0 ? kv_ranges_decide(machine)
                                             : kv_handover_decide(state, ret);
}

static bool kv_machine_sweep(void *state)
{
    return kv_views_sweep(&((struct kv_machine *)state)->views);
}

static void note_use(struct kv_machine *machine)
{
    machine->drive.in_use = machine->drive.in_use || machine->context.id.attempt != KV_ATTEMPT_OWN;
}

/* [RD9] Also if no row arrives: a key that is absent may just have been deleted elsewhere. The end
 * of a lock counts too, because only then may others see what was written under it. */
static void note_move(struct kv_machine *machine)
{
    const enum wire_op op = machine->command.op;
    const bool moves =
        machine->command.target.value != 0 || op == WIRE_OP_HANDOVER || op == WIRE_OP_TAGS;
    if (moves || op == WIRE_OP_REVOKE) {
        kv_dates_raise(&machine->moved_at, machine->context.timestamp);
    }
    if (moves) { /* [RD12] A scan waits for no lock. */
        kv_dates_raise(&machine->removals.before, machine->context.timestamp);
    }
}

static void prune(struct kv_machine *machine)
{
    kv_tags_prune(machine, placement_prune_rows(&machine->prune, &machine->command));
    placement_pace_end(&machine->prune.pace, machine->context.id.sequence);
}

static enum machine_outcome kv_machine_execute(void *state, const struct machine_vote *votes,
                                               uint32_t count, struct wire_answer *ret)
{
    struct kv_machine *machine = state;
    const enum wire_op op = machine->command.op;
    note_use(machine);
    note_move(machine);
    machine->history.place = 0;
    machine->history.receipts = 0;
    machine->history.has_span = false;
    if (wire_op_is_of_calls(op)) {
        return kv_calls_execute(machine, votes, count, ret);
    }
    if (op == WIRE_OP_TAGS) {
        ret->verdict = placement_first_no(votes, count);
        if (ret->verdict == WIRE_VERDICT_OK) {
            kv_tags_begin(machine);
            prune(machine);
        }
    } else if (wire_command_borrows(&machine->command)) {
        kv_borrow_execute(machine, votes, count, ret);
    } else if (op == WIRE_OP_PRUNE) {
        prune(machine);
    } else if (wire_op_is_passage(op)) {
        ret->verdict = kv_handover_execute(machine, votes, count);
    } else if (op == WIRE_OP_MARK || op == WIRE_OP_SESSION_CLOSE) {
        ret->verdict = placement_first_no(votes, count);
    } else if (op == WIRE_OP_EXPIRE && kv_group_set_count(machine->context.destinations) == 1 &&
               count > 0) {
        ret->verdict = votes[0].verdict; /* somebody has it locked */
        kv_expires_done(machine);
    } else if (wire_op_changes_history(op)) {
        history_execute(machine);
    } else if (op == WIRE_OP_FREEZE) {
        kv_frozen_execute(machine);
    } else if (op == WIRE_OP_TICK) {
        ret->verdict = WIRE_VERDICT_OK; /* time has passed at its delivery */
    } else if (kv_group_set_count(machine->context.destinations) == 1 &&
               machine->command.ranges.count == 0) {
        kv_branch_reset(machine);
        kv_alone_execute(machine, ret);
    } else {
        kv_execute_shared(machine, votes, count, ret);
    }
    if (machine->drive.sampler.is_on) {
        kv_drive_sample(machine, ret->verdict);
    }
    return MACHINE_DONE;
}

static bool kv_machine_read(void *state, struct wire_answer *ret)
{
    note_use(state);
    const bool has_read = kv_read(state, ret);
    kv_drive_sample(state, ret->verdict);
    return has_read;
}

static uint64_t kv_machine_digest(const void *state)
{
    const struct kv_machine *machine = state;
    /* An odd factor: a stub and a row with the same hash must not look alike. */
    return machine->homes_digest + machine->moves.splits.digest + machine->calls.table.digest +
           history_digest(&machine->history) + machine->frozen.digest +
           store_digest(machine->rows) +
           store_digest(machine->stubs) * UINT64_C(0x9e3779b97f4a7c15) +
           store_digest(machine->bonds.of_keys) * UINT64_C(0xd6e8feb86659fd93) +
           store_digest(machine->bonds.ends) * UINT64_C(0xa0761d6478bd642f);
}

static uint64_t kv_machine_keys(const void *state)
{
    const struct kv_machine *machine = state;
    return store_count(machine->rows);
}

static uint32_t kv_machine_stores(void *state, struct machine_store ret[MACHINE_STORES_MAX])
{
    const struct kv_machine *machine = state;
    ret[0] = (struct machine_store){.name = "rows", .store = machine->rows};
    ret[1] = (struct machine_store){.name = "stubs", .store = machine->stubs};
    ret[2] = (struct machine_store){.name = "bonds", .store = machine->bonds.of_keys};
    ret[3] = (struct machine_store){.name = "ends", .store = machine->bonds.ends};
    return 4;
}

bool kv_is_damaged(const struct kv_machine *machine)
{
    return store_status(machine->rows) != STATUS_OK || store_status(machine->stubs) != STATUS_OK ||
           store_status(machine->bonds.of_keys) != STATUS_OK ||
           store_status(machine->bonds.ends) != STATUS_OK;
}

static void kv_machine_save(const void *state, bool rows, struct kv_buffer *ret)
{
    kv_save(state, rows, ret);
}

static void kv_machine_clear(struct kv_machine *machine)
{
    kv_views_clear(&machine->views);
    store_clear(machine->rows, /* base */ NULL);
    store_clear(machine->stubs, /* base */ NULL);
    store_clear(machine->bonds.of_keys, /* base */ NULL);
    store_clear(machine->bonds.ends, /* base */ NULL);
    kv_expires_clear(&machine->expires);
    kv_moved_clear(&machine->moved);
    kv_left_clear(&machine->left);
    calls_table_clear(&machine->calls.table);
    kv_drive_clear(&machine->drive);
    placement_prune_clear(&machine->prune);
    placement_splits_clear(&machine->moves.splits);
    machine->moves.marks = KV_MARKS_UNKNOWN;
    wire_homes_found(&machine->homes, machine->partitions);
    machine->homes_digest = 0;
    machine->removed_unknown = true;
    history_clear(&machine->history);
    memset(&machine->frozen, 0, sizeof machine->frozen);
    kv_changes_clear(&machine->changes);
}

static enum status kv_machine_load(void *state, kv_slice bytes, const struct store_base *bases)
{
    struct kv_machine *machine = state;
    kv_machine_clear(machine);
    if (!kv_load(machine, bytes, bases)) {
        kv_machine_clear(machine);
        return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

static void kv_machine_renew(void *state)
{
    struct kv_machine *machine = state;
    kv_sessions_end_all(&machine->bonds);
    kv_frozen_renew(&machine->frozen);
    calls_table_clear(&machine->calls.table);
    kv_expires_clear(&machine->expires);
}

static bool kv_machine_dispatch(void *state, const struct machine_moment *now, uint64_t after,
                                struct machine_dispatch *ret)
{
    return kv_expires_next(state, now, after, ret);
}

/* [K10] Return the Unix time from which an end is distant. While timestamps are ahead of the wall
 * time, that does not tell which ends are distant. */
static uint64_t distant_ms(const struct kv_machine *machine, kv_timestamp cursor)
{
    const uint64_t wall_ms = kv_wall_us(machine) / 1000;
    const uint64_t soon_ms = wall_ms + KV_EXPIRE_LEAD_MS;
    return wall_ms == 0 || kv_unix_ms(cursor) > soon_ms ? UINT64_MAX : soon_ms;
}

static uint64_t kv_machine_time_left(void *state, const struct machine_moment *now, uint64_t us)
{
    const struct kv_machine *machine = state;
    if (machine->calls.table.parked > 0) {
        return 0;
    }
    return kv_expires_left_us(&machine->expires, distant_ms(machine, now->cursor),
                              now->time_us + us);
}

static bool kv_machine_tick(void *state, uint64_t us, kv_timestamp since,
                            struct machine_dispatch *ret)
{
    struct kv_machine *machine = state;
    /* A distant end needs no TICK yet, but the engine must keep asking. */
    const uint64_t horizon_ms = us == 0 ? UINT64_MAX : distant_ms(machine, since);
    const bool wanted =
        kv_expires_wait(&machine->expires, horizon_ms) || machine->calls.table.parked > 0;
    if (us == 0 || !wanted) {
        return wanted;
    }
    struct wire_command *tick = &machine->dispatch;
    wire_command_begin(tick, WIRE_OP_TICK);
    tick->number = (int64_t)us;
    tick->token = since;
    kv_buffer_clear(&machine->ticked);
    wire_command_encode(tick, &machine->ticked);
    *ret = (struct machine_dispatch){.destinations = kv_group_set_of(machine->group),
                                     .body = kv_buffer_slice(&machine->ticked)};
    return true;
}

void kv_machine_set_clock(const struct machine *machine, uint64_t (*unix_us)(const void *context),
                          const void *context)
{
    struct kv_machine *kv = machine->state;
    kv->unix_us = unix_us;
    kv->unix_context = context;
}

static void kv_machine_destroy(void *state)
{
    struct kv_machine *machine = state;
    kv_machine_clear(machine);
    store_destroy(&machine->rows);
    store_destroy(&machine->stubs);
    store_destroy(&machine->bonds.of_keys);
    store_destroy(&machine->bonds.ends);
    kv_expires_close(&machine->expires);
    kv_buffer_close(&machine->ticked);
    kv_buffer_close(&machine->report);
    kv_buffer_close(&machine->calls.sums);
    kv_arena_close(&machine->arena);
    kv_free(machine);
}

/* A partition that is added later learns of hash tags at its birth. */
static void kv_machine_found(void *state, kv_timestamp timestamp)
{
    struct kv_machine *machine = state;
    (void)timestamp;
    if (machine->group.value <= machine->partitions) {
        kv_tags_begin(machine);
    }
}

static const struct machine_ops kv_machine_ops = {
    .open = kv_machine_open,
    .full = kv_calls_full,
    .vote = kv_machine_vote,
    .payload = kv_machine_payload,
    .execute = kv_machine_execute,
    .read = kv_machine_read,
    .dispatch = kv_machine_dispatch,
    .found = kv_machine_found,
    .tick = kv_machine_tick,
    .time_left = kv_machine_time_left,
    .decide = kv_machine_decide,
    .sweep = kv_machine_sweep,
    .fetch_key = kv_fetch_key,
    .fetch_range = kv_fetch_range,
    .drive = kv_frozen_drive,
    .receipt = kv_drive_receipt,
    .hear = kv_reports_hear,
    .digest = kv_machine_digest,
    .keys = kv_machine_keys,
    .stores = kv_machine_stores,
    .save = kv_machine_save,
    .load = kv_machine_load,
    .changes = history_changes,
    .renew = kv_machine_renew,
    .destroy = kv_machine_destroy,
    .calls = &kv_calls_ops,
};

struct machine kv_machine_new(kv_group_id group, uint32_t partitions)
{
    KV_ASSERT(partitions >= 1 && partitions < KV_GROUPS_MAX);
    KV_ASSERT(group.value >= 1 && group.value < KV_GROUPS_MAX);
    struct kv_machine *machine = kv_alloc_zero(1, sizeof(*machine));
    machine->rows = store_new();
    machine->stubs = store_new();
    machine->bonds = (struct kv_bonds){.of_keys = store_new(), .ends = store_new()};
    kv_expires_clear(&machine->expires);
    machine->views.stores[KV_VIEW_ROWS] = machine->rows;
    machine->views.stores[KV_VIEW_BONDS] = machine->bonds.of_keys;
    machine->views.bytes_max = KV_VIEWS_BYTES_MAX;
    calls_table_init(&machine->calls.table);
    machine->group = group;
    machine->partitions = partitions;
    machine->copy_rows = WIRE_COPY_ROWS_MAX;
    machine->read_bytes = STORE_STEP_BYTES;
    machine->moves.limits = kv_list_limits_default();
    wire_homes_found(&machine->homes, partitions);
    return (struct machine){.ops = &kv_machine_ops, .state = machine};
}

void kv_machine_limit_changes(const struct machine *machine, uint64_t bytes)
{
    kv_changes_limit(&((struct kv_machine *)machine->state)->changes, bytes);
}

void kv_machine_set_copy_rows(const struct machine *machine, uint32_t rows)
{
    KV_ASSERT(machine->ops == &kv_machine_ops && rows >= 1 && rows <= WIRE_COPY_ROWS_MAX);
    struct kv_machine *kv = machine->state;
    kv->copy_rows = rows;
    kv->prune.rows = rows;
}

void kv_machine_set_part_keys(const struct machine *machine, uint32_t keys)
{
    enum { NAME_BYTES = 16, PARTS_OF_A_TAG = 2, PARTS_OF_A_LIST = 3 };
    const size_t part_bytes = (size_t)keys * (NAME_BYTES + KV_PART_KEY_BYTES);
    KV_ASSERT(machine->ops == &kv_machine_ops && keys >= 1);
    ((struct kv_machine *)machine->state)->moves.limits =
        (struct kv_list_limits){.whole_bytes = part_bytes / 2,
                                .lists_bytes = part_bytes,
                                .part_bytes = part_bytes,
                                .tag_bytes = PARTS_OF_A_TAG * part_bytes,
                                .list_bytes = PARTS_OF_A_LIST * part_bytes};
}

void kv_machine_set_read_bytes(const struct machine *machine, uint64_t bytes)
{
    KV_ASSERT(machine->ops == &kv_machine_ops);
    ((struct kv_machine *)machine->state)->read_bytes = bytes;
}

void kv_machine_seed_views(const struct machine *machine, uint64_t random)
{
    KV_ASSERT(machine->ops == &kv_machine_ops);
    ((struct kv_machine *)machine->state)->views.last_id = random;
}

struct kv_machine_views kv_machine_views(const struct machine *machine)
{
    KV_ASSERT(machine->ops == &kv_machine_ops);
    const struct kv_views *views = &((const struct kv_machine *)machine->state)->views;
    return (struct kv_machine_views){.count = views->count,
                                     .bytes = views->bytes,
                                     .idle_drops = views->idle_drops,
                                     .limit_drops = views->limit_drops};
}

struct kv_machine_migration kv_machine_migration(const struct machine *machine)
{
    KV_ASSERT(machine->ops == &kv_machine_ops);
    const struct kv_moves *moves = &((const struct kv_machine *)machine->state)->moves;
    struct kv_machine_migration migration = moves->work;
    migration.splits = moves->splits.count;
    return migration;
}

void kv_machine_revoke_calls(const struct machine *machine, const struct wire_users *before,
                             const struct wire_users *now)
{
    KV_ASSERT(machine->ops == &kv_machine_ops);
    calls_table_revoke(&((struct kv_machine *)machine->state)->calls.table, before, now);
}

uint32_t kv_machine_left_span(const struct machine *machine)
{
    const struct kv_machine *kv = machine->state;
    return kv_left_span(&kv->left, (struct wire_range){0});
}

const struct wire_freezes *kv_machine_freezes(const struct machine *machine)
{
    return &((const struct kv_machine *)machine->state)->frozen.list;
}

bool kv_machine_has_tags(const struct machine *machine)
{
    return ((const struct kv_machine *)machine->state)->homes.tags;
}

void kv_machine_keep_previous(const struct machine *machine, const struct wire_kept_prefixes *kept)
{
    struct kv_machine *kv = machine->state;
    kv->kept = kept;
}
