/* SPDX-License-Identifier: Apache-2.0 */
/* kv_tx_turns: when the attempts of kv_transact ask for a turn, and for which keys. [turns.md]
 *
 * TU11. An attempt asks after a conflict. If a transaction has had to wait behind others, the next
 *       one would lose to them. So that one asks before its first read, if it has the same body and
 *       the same first read, and begins within BUSY_US. */
#include <sys/param.h>
#include <xxhash.h>

#include "client/lib/tx/kv_tx_internal.h"

#define BUSY_US 1000000

/* Attempts that end before their commit add to the uses of earlier ones, up to this size. */
#define USES_BYTES_MAX (WIRE_TURN_BYTES_MAX / 2)

/* With `whole_scans`, the list also has the parts of scanned ranges beyond their last rows. */
static void list_uses(const kv_tx *tx, bool whole_scans, struct kv_buffer *ret)
{
    for (uint32_t i = 0; i < tx->key_count; i++) {
        const struct tx_key *key = tx->keys[i];
        if (key->read) {
            wire_turn_add_use(ret, (struct wire_turn_use){.range.from = name_of(key)});
        }
        if (key->write != TX_UNWRITTEN) {
            wire_turn_add_use(ret,
                              (struct wire_turn_use){.writes = true, .range.from = name_of(key)});
        }
    }
    for (const struct tx_range *kept = tx->ranges; kept < tx->ranges + tx->range_count; kept++) {
        wire_turn_add_use(ret,
                          (struct wire_turn_use){kept->deletes, /* is_range */ true, kept->range});
    }
    if (whole_scans) {
        kv_buffer_append(ret, tx->asked.data, tx->asked.size);
    }
    if (tx->changed.writes && !tx->ended) { /* The body probably meant to write that too. */
        wire_turn_add_use(ret, tx->changed);
    }
}

static void note_uses_work(kv_client *client, void *context)
{
    (void)client;
    struct tx_attempts *attempts = context;
    if (attempts->tx->ended || attempts->uses.size > USES_BYTES_MAX) {
        kv_buffer_clear(&attempts->uses);
    }
    attempts->attempt_us = MAX(attempts->tx->ended ? 0 : attempts->attempt_us, attempts->body_us);
    list_uses(attempts->tx, attempts->conflicts >= KV_TURN_EVERYWHERE_AFTER, &attempts->uses);
}

/* A transaction under a lock needs no turn, and one in the body of another has that one's. */
static bool may_take(const struct tx_attempts *attempts)
{
    return attempts->tx->lock.clock == 0 && attempts->client->turn.named == 0;
}

static void take(struct tx_attempts *attempts)
{
    const struct kv_turn_wish wish = {.uses = kv_buffer_slice(&attempts->uses),
                                      .conflicts = attempts->conflicts,
                                      .attempt_us = attempts->attempt_us,
                                      .until_us = attempts->until_us};
    attempts->turn = kv_turn_take(attempts->client, &wish);
    kv_turn_name(attempts->client, attempts->turn.id);
}

static void swap_uses(struct tx_attempts *attempts)
{
    const struct kv_buffer uses = attempts->uses;
    attempts->uses = attempts->client->turn.uses;
    attempts->client->turn.uses = uses;
}

void kv_tx_before_read(struct tx_attempts *attempts)
{
    const struct wire_command *read = attempts->client->command;
    struct kv_turn_state *last = &attempts->client->turn;
    attempts->has_read = true;
    for (uint32_t i = 0; i < read->key_count; i++) {
        attempts->first_read =
            XXH3_64bits_withSeed(read->keys[i].data, read->keys[i].size, attempts->first_read);
    }
    if (last->first_read == attempts->first_read && kv_now_us() < last->until_us &&
        may_take(attempts)) {
        last->until_us = 0;
        attempts->attempt_us = last->attempt_us;
        swap_uses(attempts);
        take(attempts);
        attempts->began_us = kv_now_us();
        attempts->tx->until_us = kv_deadline_of(attempts->client, attempts->tx->op);
    }
}

void kv_tx_take_turn(struct tx_attempts *attempts)
{
    if (may_take(attempts) && kv_try(attempts->client, note_uses_work, attempts)) {
        take(attempts);
    }
}

void kv_tx_note_commit(struct tx_attempts *attempts)
{
    if (attempts->turn.has_waited && attempts->tx->writes > 0 &&
        kv_try(attempts->client, note_uses_work, attempts)) {
        attempts->client->turn.first_read = attempts->first_read;
        attempts->client->turn.attempt_us = attempts->attempt_us;
        attempts->client->turn.until_us = kv_now_us() + BUSY_US;
        swap_uses(attempts);
    }
}
