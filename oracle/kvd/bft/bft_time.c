/* SPDX-License-Identifier: Apache-2.0 */
/* bft_time: key expiry and lease sessions, by the ticks of the replicated clock [bft.md, rule 30].
 *
 * In an ordinary cluster the leader orders each expiry. Here every replica does the same at each
 * tick, so it changes the machine's stores itself. */
#include <endian.h>

#include "oracle/kvd/bft/bft_store_internal.h"
#include "partition/kv/kv_bonds.h"
#include "partition/kv/kv_direct.h"

/* Keys that one tick removes, for each of the two reasons: about 100 ms of work. */
#define EXPIRIES_MAX 8192

/* A leader can delay a renewal until it is replaced. */
#define LEASE_US_MIN UINT64_C(10000000)

static_assert(BFT_TICK_US == 2 * MACHINE_TIME_COUNTED_US_MAX,
              "the machine adds that much to each TTL, which has to cover the first tick");

/* The order of kv_machine's stores. */
enum { ROWS = 0, BONDS = 2, ENDS = 3 };

static struct kv_bonds bonds_of(const struct bft_store *store)
{
    return (struct kv_bonds){store->tables[BONDS].rows, store->tables[ENDS].rows};
}

static kv_timestamp token_of(const struct bft_lease *lease)
{
    return (kv_timestamp){{le64toh(lease->token)}, BFT_PARTITION};
}

static void remove_key(struct bft_store *store, kv_slice key)
{
    struct kv_bonds bonds = bonds_of(store);
    uint8_t copy[KV_KEY_BYTES_MAX]; /* the key is the value of a row that is about to go */
    key.data = memcpy(copy, key.data, key.size);
    kv_bond_set(&bonds, key, (kv_timestamp){0}, &KV_BOND_NONE);
    (void)store_remove(store->tables[ROWS].rows, key);
}

static void remove_keys_of_ended_leases(struct bft_store *store)
{
    const struct kv_bonds bonds = bonds_of(store);
    struct kv_bond_place place = {0};
    struct kv_due due;
    enum kv_due_found found;
    for (uint32_t count = 0; count < EXPIRIES_MAX &&
                             (found = kv_bond_next_ended(&bonds, &place, &due)) != KV_DUE_NONE;) {
        if (found == KV_DUE_FOUND) {
            remove_key(store, due.key);
            count++;
        }
    }
}

/* The last lease in the table moves into the gap. */
static void end_lease(struct bft_store *store, struct bft_lease *lease)
{
    struct kv_buffer *leases = &store->mark.leases;
    struct kv_bonds bonds = bonds_of(store);
    kv_session_end(&bonds, token_of(lease));
    leases->size -= sizeof *lease;
    memmove(lease, leases->data + leases->size, sizeof *lease);
}

void bft_store_tick(void *state)
{
    struct bft_store *store = bft_store_at_rest(state);
    const uint64_t now_us = bft_expiry_us(&store->mark);
    const struct kv_bonds bonds = bonds_of(store);
    struct bft_lease *leases = (void *)store->mark.leases.data;
    struct kv_bond_place place = {0};
    struct kv_due due;
    /* [bft.md, rule 22] Only after the first settings. */
    KV_ASSERT(store->mark.shared.policy.serial > 0);
    for (uint32_t i = 0; i < BFT_TICK_US / MACHINE_TIME_COUNTED_US_MAX; i++) {
        wire_command_begin(&store->command, WIRE_OP_TICK);
        store->command.number = MACHINE_TIME_COUNTED_US_MAX;
        store->command.token = (kv_timestamp){{store->mark.clock}, BFT_PARTITION};
        bft_deliver_own(store);
    }
    for (size_t i = store->mark.leases.size / sizeof *leases; i > 0; i--) {
        if (le64toh(leases[i - 1].until_us) <= now_us) {
            end_lease(store, &leases[i - 1]);
        }
    }
    remove_keys_of_ended_leases(store);
    for (uint32_t count = 0;
         count < EXPIRIES_MAX &&
         kv_bond_next_timed(&bonds, now_us, &place, &due, &(uint64_t){0}) == KV_DUE_FOUND;
         count++) {
        remove_key(store, due.key);
    }
    store->batches.ticked = true;
    store->mark.shared.awaits_tick = false;
}

/* Procedures can ask for the time at any moment. */
bool bft_store_needs_time(void *state)
{
    const struct bft_store *store = bft_store_at_rest(state);
    return store->mark.shared.policy.module_count > 0 ||
           store_count(store->tables[ENDS].rows) > 0 ||
           kv_direct_calls(&store->machine)->parked > 0;
}

static struct bft_lease *find_lease(struct bft_store *store, kv_timestamp token)
{
    struct bft_lease *leases = (void *)store->mark.leases.data;
    for (size_t i = 0; i < store->mark.leases.size / sizeof *leases; i++) {
        if (kv_timestamp_compare(token_of(&leases[i]), token) == 0) {
            return &leases[i];
        }
    }
    return NULL;
}

static void renew(const struct bft_store *store, struct bft_lease *lease)
{
    lease->until_us = htole64(bft_time_us(&store->mark) + le64toh(lease->ttl_us) + BFT_TICK_US);
}

enum wire_verdict bft_execute_lease(struct bft_store *store, const struct bft_call *call)
{
    const struct wire_command *command = &store->command;
    const bool begins = command->op == WIRE_OP_SESSION_BEGIN;
    struct bft_lease *lease = find_lease(store, command->token);
    KV_ASSERT(store->mark.configured != 0); /* [bft.md, rule 22] only after the first settings */
    KV_ASSERT(store->mark.leases.size <= BFT_LEASES_MAX * sizeof *lease);
    if (begins && store->mark.leases.size == BFT_LEASES_MAX * sizeof *lease) {
        return WIRE_VERDICT_DEFERRED;
    }
    if (!begins && lease == NULL) {
        return WIRE_VERDICT_LOCK_LOST;
    }
    /* A call without a body changes nothing, but leaves the record that makes a replay harmless. */
    bft_deliver(store, &(struct bft_call){.id = call->id, .floor = call->floor});
    if (begins) {
        const uint64_t ttl_us = command->ttl_ms * UINT64_C(1000);
        struct kv_bonds bonds = bonds_of(store);
        struct bft_lease begun = {htole64(store->mark.clock),
                                  htole64(ttl_us > LEASE_US_MIN ? ttl_us : LEASE_US_MIN), 0};
        renew(store, &begun);
        kv_buffer_append(&store->mark.leases, &begun, sizeof begun);
        kv_session_begin(&bonds, token_of(&begun));
    } else if (command->op == WIRE_OP_KEEPALIVE) {
        renew(store, lease);
    } else {
        end_lease(store, lease);
        remove_keys_of_ended_leases(store);
    }
    return WIRE_VERDICT_OK;
}
