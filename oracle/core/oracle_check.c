/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_check: see the header. Replicas of different versions compare digests, so their formulas
 * are repeated here, and must not follow a change elsewhere. */
#include "oracle/core/oracle_check.h"

#include "oracle/core/oracle_internal.h"

/* ---- Leases ---- */

static uint64_t hash_of_lease(const struct oracle_lease *lease)
{
    const uint64_t parts[] = {lease->key.clock,
                              lease->key.group,
                              lease->renewals,
                              lease->unlocked,
                              lease->session.registered.clock.value,
                              oracle_hash(lease->asked.data, lease->asked.size)};
    return oracle_hash(parts, sizeof parts);
}

/* [LN2] Each key that the lease names has an entry, which lists it. Returns how many keys. */
static uint32_t check_keys_of_lease(const struct oracle_wait_queue *queue,
                                    const struct oracle_lease *lease, struct wire_command *asked)
{
    wire_command_decode_again(kv_buffer_slice(&lease->asked), asked);
    for (uint32_t i = 0; i < asked->key_count; i++) {
        const struct oracle_key *key = oracle_keys_find(queue, asked->keys[i]);
        const struct oracle_hold *hold = key == NULL ? NULL : LIST_FIRST(&key->holds);
        while (hold != NULL && hold->lease != lease) {
            hold = LIST_NEXT(hold, link);
        }
        KV_ASSERT(hold != NULL);
    }
    return asked->key_count;
}

/* Return the number of keys that the leases name, with repetitions. */
static uint64_t check_leases(const struct oracle_machine *machine, struct wire_command *scratch)
{
    const struct oracle_leases *leases = &machine->leases;
    uint64_t holds = 0, bytes = 0, digest = 0;
    uint32_t held = 0;
    for (const struct oracle_lease *lease = leases->by_token; lease != NULL;
         lease = lease->hh.next) {
        KV_ASSERT(lease->since <= leases->now); /* Ordered time never falls. */
        /* [T8] No renewal counts after an UNLOCK, so the lease's end stays wanted. */
        KV_ASSERT(!lease->unlocked || lease->ending != NULL);
        holds += check_keys_of_lease(&machine->wait_queue, lease, scratch);
        held += lease->held;
        bytes += lease->asked.size;
        digest += lease->held ? hash_of_lease(lease) : 0;
    }
    KV_ASSERT(leases->held == held);
    KV_ASSERT(leases->bytes == bytes);
    KV_ASSERT(leases->digest == digest);
    return holds;
}

void oracle_check_lease_verdict(const struct oracle_machine *machine, enum wire_verdict verdict)
{
    const struct wire_command *command = &machine->command;
    const struct oracle_session_key key = {command->token.clock.value, command->token.group.value};
    const struct oracle_lease *lease = NULL;
    HASH_FIND(hh, machine->leases.by_token, &key, sizeof key, lease);
    if (lease != NULL && verdict == WIRE_VERDICT_OK &&
        !wire_op_has(command->op, WIRE_TRAIT_GRANTS)) {
        /* [T5] An end that has missed a renewal fails, unless it follows an UNLOCK. */
        KV_ASSERT(lease->unlocked || lease->renewals <= (uint64_t)command->number);
    }
}

/* ---- The wait queue ---- */

static uint64_t hash_of_waiter(const struct oracle_waiter *waiter)
{
    const uint64_t parts[] = {waiter->key.clock,          waiter->key.sequence, waiter->id.attempt,
                              waiter->ticket.clock.value, waiter->dispatches,   waiter->asked.size};
    return oracle_hash(parts, sizeof parts);
}

/* Return the length of a list, whose waiters must all be in this phase. */
static uint32_t check_phase(const struct oracle_waiter_list *list, enum oracle_waiter_phase phase)
{
    const struct oracle_waiter *waiter;
    uint32_t count = 0;
    TAILQ_FOREACH(waiter, list, in_phase)
    {
        KV_ASSERT(waiter->phase == phase);
        count++;
    }
    return count;
}

/* Return the number of the waiters' claims. */
static uint64_t check_waiters(const struct oracle_machine *machine)
{
    const struct oracle_wait_queue *queue = &machine->wait_queue;
    const struct oracle_waiter *waiter;
    kv_timestamp last = {0};
    uint64_t claims = 0, bytes = 0, digest = 0;
    uint32_t count = 0, in_phase[ORACLE_WAITER_SENT + 1] = {0};
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        KV_ASSERT(kv_timestamp_compare(waiter->ticket, last) > 0);
        KV_ASSERT(waiter->since <= machine->leases.now); /* Ordered time never falls. */
        last = waiter->ticket;
        count++;
        in_phase[waiter->phase]++;
        claims += waiter->claim_count;
        bytes += waiter->asked.size;
        digest += hash_of_waiter(waiter);
    }
    const uint32_t ready = check_phase(&queue->ready, ORACLE_WAITER_READY);
    const uint32_t sent = check_phase(&queue->sent, ORACLE_WAITER_SENT);
    KV_ASSERT(ready == in_phase[ORACLE_WAITER_READY] && sent == in_phase[ORACLE_WAITER_SENT]);
    KV_ASSERT(queue->sent_count == sent);
    KV_ASSERT(HASH_COUNT(queue->by_id) == count);
    KV_ASSERT(queue->bytes == bytes);
    KV_ASSERT(queue->digest == digest);
    return claims;
}

/* Return the number of claims on the key. */
static uint32_t check_claims(const struct oracle_key *key)
{
    uint32_t count = 0;
    for (unsigned kind = 0; kind < ORACLE_CLAIMS; kind++) {
        const struct oracle_claim *claim;
        kv_timestamp last = {0};
        TAILQ_FOREACH(claim, &key->claims[kind], link)
        {
            KV_ASSERT(claim->key == key && claim->kind == kind);
            /* [LN1] Each list ascends by ticket. */
            KV_ASSERT(kv_timestamp_compare(claim->waiter->ticket, last) > 0);
            last = claim->waiter->ticket;
            count++;
        }
    }
    return count;
}

/* Return the number of leases on the key. */
static uint32_t check_holds(const struct oracle_key *key)
{
    const struct oracle_hold *hold;
    uint32_t leases[2] = {0};
    LIST_FOREACH(hold, &key->holds, link)
    {
        leases[!hold->lease->shared]++;
    }
    KV_ASSERT(key->leases[false] == leases[false] && key->leases[true] == leases[true]);
    return leases[false] + leases[true];
}

/* [LN2] The entries list all claims and holds, and each entry has at least one. */
static void check_keys(const struct oracle_wait_queue *queue, uint64_t claims, uint64_t holds)
{
    uint64_t listed_claims = 0, listed_holds = 0;
    for (const struct oracle_key *key = queue->keys; key != NULL; key = key->hh.next) {
        const uint32_t own_claims = check_claims(key), own_holds = check_holds(key);
        KV_ASSERT(own_claims + own_holds > 0);
        listed_claims += own_claims;
        listed_holds += own_holds;
    }
    KV_ASSERT(listed_claims == claims);
    KV_ASSERT(listed_holds == holds);
}

/* ---- Places ---- */

/* [placement.md, D2, D6] A pinned key stays where its dispatched command was sent, until that
 * command has finished here. */
static void check_pins(const struct oracle_machine *machine, struct wire_command *sent)
{
    const struct oracle_exec *exec;
    TAILQ_FOREACH(exec, &machine->pins.execs, link)
    {
        if (exec->dispatches == 0 || exec->pin_count == 0) {
            continue;
        }
        wire_command_decode_again(kv_buffer_slice(&exec->body), sent);
        for (uint32_t i = 0; sent->op != WIRE_OP_CREATE && i < sent->owner_count; i++) {
            const kv_group_id place = oracle_place_of(machine, sent->keys[i], &(kv_timestamp){0});
            KV_ASSERT(sent->owners[i] == place.value);
        }
    }
}

static void check_counts(const struct oracle_places *places)
{
    struct store_cursor cursor;
    struct kv_map_row row;
    uint64_t counts[KV_GROUPS_MAX] = {0};
    for (store_seek(places->placed, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        counts[oracle_owner_in(&row).value]++;
    }
    KV_ASSERT(memcmp(places->counts, counts, sizeof counts) == 0);
}

void oracle_machine_check(const struct machine *machine)
{
    const struct oracle_machine *oracle = machine->state;
    struct wire_command *scratch;
    wire_command_new(&scratch);
    const uint64_t holds = check_leases(oracle, scratch);
    check_keys(&oracle->wait_queue, check_waiters(oracle), holds);
    check_pins(oracle, scratch);
    check_counts(&oracle->places);
    wire_command_destroy(&scratch);
}
