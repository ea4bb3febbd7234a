/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_wait_queue: who is in the wait queue. Saved after the users:
 *
 *   u8 'L'
 *   u32 withdrawals, then for each, oldest first: u64+u16 client  u64 sequence
 *   u32 waiters, then for each by ticket:
 *     u64+u16 client  u64 sequence  u32 attempt  u64 floor  u64+u16 ticket  u32 dispatches
 *     u32 bytes  command
 *   u32 leases, then for each: u64+u16 token  u64 sequence of its LOCK */
#include "oracle/core/oracle_internal.h"

#define WAIT_QUEUE_TAG 'L'

/* ---- Keys ---- */

static unsigned kinds_at(const struct oracle_key *key)
{
    unsigned kinds = 0;
    for (unsigned kind = 0; key != NULL && kind < ORACLE_CLAIMS; kind++) {
        kinds |= TAILQ_EMPTY(&key->claims[kind]) ? 0 : 1U << kind;
    }
    return kinds;
}

/* [LN2] An entry exists while a lease or waiter names its key. */
static void key_release(struct oracle_wait_queue *queue, struct oracle_key *key,
                        unsigned freed_kinds)
{
    if (kinds_at(key) != 0) {
        oracle_wait_queue_recheck_key(queue, key, freed_kinds);
    } else if (key->leases[false] + key->leases[true] == 0) {
        oracle_keys_remove(queue, key);
    }
}

static unsigned kind_of(const struct wire_command *command, uint32_t i)
{
    if (command->op == WIRE_OP_LOCK) {
        return ORACLE_CLAIM_LOCKS | (command->shared ? 0 : ORACLE_CLAIM_WRITES);
    }
    const bool writes =
        wire_command_use(command, i) != WIRE_USE_READ || command->policy == WIRE_POLICY_MOVE;
    return writes ? ORACLE_CLAIM_WRITES : 0;
}

void oracle_wait_queue_add_lease(struct oracle_wait_queue *queue, struct oracle_lease *lease,
                                 const struct wire_command *lock)
{
    lease->holds = kv_alloc_zero(lock->key_count + 1, sizeof *lease->holds);
    for (uint32_t i = 0; i < lock->key_count; i++) {
        struct oracle_key *key = oracle_keys_ensure(queue, lock->keys[i]);
        key->leases[!lock->shared]++;
        lease->holds[i].lease = lease;
        LIST_INSERT_HEAD(&key->holds, &lease->holds[i], link);
    }
}

void oracle_wait_queue_end_lease(struct oracle_wait_queue *queue, struct oracle_lease *lease,
                                 const struct wire_command *lock)
{
    for (uint32_t i = 0; i < lock->key_count; i++) {
        struct oracle_key *key = oracle_keys_find(queue, lock->keys[i]);
        /* [LN2] An entry exists while a lease or waiter names its key. */
        KV_ASSERT(key != NULL && key->leases[!lock->shared] > 0);
        key->leases[!lock->shared]--;
        LIST_REMOVE(&lease->holds[i], link);
        const bool is_last = key->leases[!lock->shared] == 0;
        key_release(queue, key, is_last ? oracle_conflicts_of(kind_of(lock, i)) : 0);
    }
    kv_free(lease->holds);
}

/* ---- Waiters ---- */

static uint64_t waiter_hash(const struct oracle_waiter *waiter)
{
    const uint64_t parts[] = {waiter->key.clock,          waiter->key.sequence, waiter->id.attempt,
                              waiter->ticket.clock.value, waiter->dispatches,   waiter->asked.size};
    return oracle_hash(parts, sizeof parts);
}

static bool is_later(const struct oracle_waiter *a, const struct oracle_waiter *b)
{
    return kv_timestamp_compare(a->ticket, b->ticket) > 0;
}

/* [LN1] Commands that do not conflict may be executed in any order, so a new one is not always the
 * last. */
static void claim_insert(struct oracle_claim *claim)
{
    struct oracle_claim_list *list = &claim->key->claims[claim->kind];
    struct oracle_claim *before = TAILQ_LAST(list, oracle_claim_list);
    while (before != NULL && is_later(before->waiter, claim->waiter)) {
        before = TAILQ_PREV(before, oracle_claim_list, link);
    }
    KV_ASSERT(before == NULL || before->waiter != claim->waiter); /* [LN1] one place for each key */
    if (before == NULL) {
        TAILQ_INSERT_HEAD(list, claim, link);
    } else {
        TAILQ_INSERT_AFTER(list, before, claim, link);
    }
}

static void waiter_insert(struct oracle_wait_queue *queue, struct oracle_waiter *waiter)
{
    struct oracle_waiter *before = TAILQ_LAST(&queue->all, oracle_waiter_list);
    while (before != NULL && is_later(before, waiter)) {
        before = TAILQ_PREV(before, oracle_waiter_list, by_ticket);
    }
    if (before == NULL) {
        TAILQ_INSERT_HEAD(&queue->all, waiter, by_ticket);
    } else {
        TAILQ_INSERT_AFTER(&queue->all, before, waiter, by_ticket);
    }
}

/* `given` has the replicated fields, and `command` is its decoded `asked`, which is taken over. */
static void waiter_add(struct oracle_machine *machine, const struct oracle_waiter *given,
                       const struct wire_command *command)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    struct oracle_waiter *waiter = kv_alloc(sizeof *waiter);
    *waiter = *given;
    waiter->key = oracle_id_of(waiter->id);
    waiter->locks = command->op == WIRE_OP_LOCK;
    waiter->claim_count = command->key_count;
    waiter->claims = kv_alloc_zero(command->key_count + 1, sizeof *waiter->claims);
    for (uint32_t i = 0; i < command->key_count; i++) {
        waiter->claims[i] =
            (struct oracle_claim){.waiter = waiter,
                                  .key = oracle_keys_ensure(queue, command->keys[i]),
                                  .kind = kind_of(command, i)};
        claim_insert(&waiter->claims[i]);
    }
    waiter_insert(queue, waiter);
    HASH_ADD(hh, queue->by_id, key, sizeof waiter->key, waiter);
    queue->digest += waiter_hash(waiter);
    queue->bytes += waiter->asked.size;
    oracle_wait_queue_greet(machine, waiter);
}

static void waiter_remove(struct oracle_wait_queue *queue, struct oracle_waiter *waiter)
{
    oracle_wait_queue_requeue(queue, waiter);
    for (uint32_t i = 0; i < waiter->claim_count; i++) {
        struct oracle_claim *claim = &waiter->claims[i];
        TAILQ_REMOVE(&claim->key->claims[claim->kind], claim, link);
    }
    for (uint32_t i = 0; i < waiter->claim_count; i++) { /* no key comes twice */
        const struct oracle_claim *claim = &waiter->claims[i];
        key_release(queue, claim->key, oracle_conflicts_of(claim->kind) & ORACLE_LOCK_KINDS);
    }
    TAILQ_REMOVE(&queue->all, waiter, by_ticket);
    HASH_DELETE(hh, queue->by_id, waiter);
    queue->digest -= waiter_hash(waiter);
    queue->bytes -= waiter->asked.size;
    kv_buffer_close(&waiter->asked);
    kv_free(waiter->claims);
    kv_free(waiter);
}

void oracle_wait_queue_init(struct oracle_wait_queue *queue)
{
    TAILQ_INIT(&queue->all);
    TAILQ_INIT(&queue->ready);
    TAILQ_INIT(&queue->sent);
}

void oracle_wait_queue_clear(struct oracle_wait_queue *queue)
{
    while (!TAILQ_EMPTY(&queue->all)) {
        waiter_remove(queue, TAILQ_LAST(&queue->all, oracle_waiter_list));
    }
    KV_ASSERT(queue->digest == 0 && queue->bytes == 0 && queue->sent_count == 0);
    oracle_ids_clear(&queue->withdrawals);
    oracle_ids_clear(&queue->deadlines);
}

struct oracle_waiter *oracle_wait_queue_find(const struct oracle_wait_queue *queue,
                                             kv_message_id id)
{
    const struct oracle_id key = oracle_id_of(id);
    struct oracle_waiter *waiter = NULL;
    HASH_FIND(hh, queue->by_id, &key, sizeof key, waiter);
    return waiter;
}

/* ---- The command that is open ---- */

bool oracle_wait_queue_is_full(const struct oracle_machine *machine)
{
    const struct oracle_wait_queue *queue = &machine->wait_queue;
    const struct wire_command *command = &machine->command;
    if (!oracle_may_wait(command) ||
        (HASH_COUNT(queue->by_id) < ORACLE_WAITERS_MAX &&
         queue->bytes + machine->body.size <= ORACLE_WAITER_BYTES_MAX)) {
        return false;
    }
    bool meets = false;
    for (uint32_t i = 0; i < command->key_count && !meets; i++) {
        meets = oracle_keys_find(queue, command->keys[i]) != NULL;
    }
    return meets;
}

void oracle_wait_queue_footprint(const struct oracle_machine *machine,
                                 struct machine_footprint *ret)
{
    const struct wire_command *lock = &machine->command;
    /* [LN4] Shared keys would let a dispatch overtake the message that made its waiter. */
    const bool writes = !lock->shared || kv_message_id_is_execution(machine->context.id);
    for (ret->count = 0; ret->count < lock->key_count; ret->count++) {
        ret->variables[ret->count] = (struct machine_variable){lock->keys[ret->count], writes};
    }
    ret->keeps = true;
}

bool oracle_wait_queue_is_ahead(const struct oracle_machine *machine)
{
    const struct wire_command *command = &machine->command;
    if (machine->wait_queue.by_id == NULL || !machine->context.has_wait_queue ||
        oracle_wait_queue_find(&machine->wait_queue, machine->context.id) != NULL) {
        return false;
    }
    bool is_ahead = false;
    for (uint32_t i = 0; i < command->key_count && !is_ahead; i++) {
        is_ahead = (kinds_at(oracle_keys_find(&machine->wait_queue, command->keys[i])) &
                    oracle_conflicts_of(kind_of(command, i))) != 0;
    }
    return is_ahead;
}

static bool is_sound(const struct oracle_machine *machine, const struct wire_command *command,
                     kv_slice asked)
{
    return command->exec && oracle_may_wait(command) &&
           wire_command_has_room(command, asked.size) && oracle_exec_fits(command, asked) &&
           wire_command_fits(command, kv_group_set_of(KV_GROUP_ORACLE), false, machine->partitions);
}

bool oracle_wait_queue_join(struct oracle_machine *machine)
{
    const struct machine_context *context = &machine->context;
    struct wire_command *command = &machine->dispatch;
    if (!machine->context.has_wait_queue ||
        oracle_wait_queue_find(&machine->wait_queue, context->id) != NULL) {
        return false;
    }
    struct oracle_waiter waiter = {.id = kv_message_id_of_client(context->id),
                                   .floor = context->floor,
                                   .ticket = context->timestamp,
                                   .dispatches = context->id.attempt >> KV_ATTEMPT_DISPATCH_SHIFT};
    wire_command_decode_again(machine->body, command);
    command->exec = true;
    command->owner_count = 0;
    command->home_count = 0;
    wire_command_encode(command, &waiter.asked);
    if (!is_sound(machine, command, kv_buffer_slice(&waiter.asked))) {
        kv_buffer_close(&waiter.asked);
        return false;
    }
    waiter_add(machine, &waiter, command);
    return true;
}

enum machine_outcome oracle_wait_queue_on_dispatch(struct oracle_machine *machine,
                                                   struct oracle_waiter *waiter,
                                                   enum wire_verdict *verdict)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    const bool is_dismissal = machine->command.exec;
    const bool is_held_up = *verdict == WIRE_VERDICT_PINNED || *verdict == WIRE_VERDICT_DEFERRED;
    const bool is_refused =
        is_held_up || *verdict == WIRE_VERDICT_LOCKED || *verdict == WIRE_VERDICT_STALE;
    if (is_dismissal || !is_refused || waiter->dispatches + 1 >= ORACLE_WAITER_DISPATCHES_MAX) {
        *verdict = is_refused ? WIRE_VERDICT_DEFERRED : *verdict;
        waiter_remove(queue, waiter);
        return MACHINE_DONE;
    }
    queue->digest -= waiter_hash(waiter);
    waiter->dispatches++;
    queue->digest += waiter_hash(waiter);
    oracle_wait_queue_requeue(queue, waiter);
    waiter->rests = is_held_up; /* by something whose end the wait queue would not notice */
    oracle_wait_queue_recheck(queue, waiter);
    return MACHINE_PENDING;
}

/* ---- Bytes ---- */

uint64_t oracle_wait_queue_digest(const struct oracle_wait_queue *queue)
{
    return queue->digest + queue->withdrawals.digest;
}

static void save_id(struct oracle_id id, struct kv_buffer *ret)
{
    kv_le_write_timestamp(ret, (kv_timestamp){{id.clock}, {(uint16_t)id.group}});
    kv_le_write_u64(ret, id.sequence);
}

void oracle_wait_queue_save(const struct oracle_machine *machine, struct kv_buffer *ret)
{
    const struct oracle_wait_queue *queue = &machine->wait_queue;
    const struct oracle_waiter *waiter;
    if (!queue->is_saved) {
        return;
    }
    kv_le_write_u8(ret, WAIT_QUEUE_TAG);
    kv_le_write_u32(ret, HASH_COUNT(queue->withdrawals.oldest));
    for (const struct oracle_noted *one = queue->withdrawals.oldest; one != NULL;
         one = one->hh.next) {
        save_id(one->id, ret);
    }
    kv_le_write_u32(ret, HASH_COUNT(queue->by_id));
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        save_id(waiter->key, ret);
        kv_le_write_u32(ret, waiter->id.attempt);
        kv_le_write_u64(ret, waiter->floor);
        kv_le_write_timestamp(ret, waiter->ticket);
        kv_le_write_u32(ret, waiter->dispatches);
        kv_le_write_u32(ret, (uint32_t)waiter->asked.size);
        kv_buffer_append(ret, waiter->asked.data, waiter->asked.size);
    }
    oracle_leases_save_sequences(&machine->leases, ret);
}

static kv_message_id load_id(struct kv_le_reader *reader)
{
    kv_message_id id = {0};
    id.session.registered = kv_le_read_timestamp(reader);
    id.sequence = kv_le_read_u64(reader);
    return id;
}

static bool load_waiter(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    const struct oracle_waiter *last = TAILQ_LAST(&machine->wait_queue.all, oracle_waiter_list);
    struct oracle_waiter waiter = {.id = load_id(reader)};
    waiter.id.attempt = kv_le_read_u32(reader);
    waiter.floor = kv_le_read_u64(reader);
    waiter.ticket = kv_le_read_timestamp(reader);
    waiter.dispatches = kv_le_read_u32(reader);
    const uint32_t size = kv_le_read_u32(reader);
    const kv_slice asked = kv_slice_of(kv_le_read_bytes(reader, size), size);
    if (reader->failed || kv_session_is_none(waiter.id.session) ||
        waiter.id.session.registered.group.value >= KV_GROUPS_MAX ||
        waiter.id.attempt > KV_ATTEMPT_LAST || waiter.dispatches >= ORACLE_WAITER_DISPATCHES_MAX ||
        (last != NULL && is_later(last, &waiter)) ||
        oracle_wait_queue_find(&machine->wait_queue, waiter.id) != NULL ||
        wire_command_decode(asked, &machine->dispatch) != STATUS_OK ||
        !is_sound(machine, &machine->dispatch, asked)) {
        return false;
    }
    kv_buffer_append(&waiter.asked, asked.data, asked.size);
    waiter_add(machine, &waiter, &machine->dispatch);
    return true;
}

bool oracle_wait_queue_load(struct oracle_machine *machine, struct kv_le_reader *reader)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    if (reader->rest.size == 0 || reader->rest.data[0] != WAIT_QUEUE_TAG) {
        return true;
    }
    (void)kv_le_read_u8(reader);
    queue->is_saved = true;
    for (uint32_t left = kv_le_read_u32(reader); left > 0 && !reader->failed; left--) {
        oracle_ids_add(&queue->withdrawals, oracle_id_of(load_id(reader)), 0);
    }
    for (uint32_t left = kv_le_read_u32(reader); left > 0; left--) {
        if (!load_waiter(machine, reader)) {
            return false;
        }
    }
    return oracle_leases_load_sequences(machine, reader);
}
