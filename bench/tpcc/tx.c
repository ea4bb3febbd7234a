/* SPDX-License-Identifier: Apache-2.0 */
/* tx: encodes rows for a store, and checks the rows that it returns. */
#include "bench/tpcc/tx.h"

#include <stdio.h>

#include "multicast/base/assert.h"

bool tpcc_note_damage(struct tpcc_tx *tx, struct tpcc_key key, const char *fault)
{
    char name[TPCC_KEY_BYTES];
    tpcc_encode_key(key, name);
    snprintf(tx->error, sizeof tx->error, "%s %s", name, fault);
    tx->met_damage = true;
    return false;
}

bool tpcc_take_row(struct tpcc_tx *tx, const char *key, size_t key_size, const char *value,
                   size_t value_size, struct tpcc_row *ret)
{
    if (!tpcc_decode_key(key, key_size, &ret->key)) {
        snprintf(tx->error, sizeof tx->error, "%.*s belongs to no table", (int)key_size, key);
        tx->met_damage = true;
        return false;
    }
    tpcc_decode_value(value, value_size, ret);
    if (ret->state == TPCC_MALFORMED) {
        return tpcc_note_damage(tx, ret->key, "is malformed");
    }
    return true;
}

bool tpcc_get(struct tpcc_tx *tx, struct tpcc_row *rows, uint32_t count, enum tpcc_intent intent)
{
    KV_ASSERT(count <= TPCC_ROWS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        rows[i].state = TPCC_ABSENT;
    }
    if (count > 0 && !tx->store->get(tx, rows, count, intent)) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (rows[i].state == TPCC_MALFORMED) {
            return tpcc_note_damage(tx, rows[i].key, "is malformed");
        }
        if (rows[i].state == TPCC_ABSENT && rows[i].key.table != TPCC_ITEM) {
            return tpcc_note_damage(tx, rows[i].key, "is missing");
        }
    }
    return true;
}

bool tpcc_scan(struct tpcc_tx *tx, struct tpcc_scan scan, struct tpcc_row *ret, uint32_t *ret_count)
{
    char from[TPCC_KEY_BYTES], to[TPCC_KEY_BYTES];
    KV_ASSERT(scan.limit >= 1 && scan.limit <= TPCC_ROWS_MAX);
    KV_ASSERT(!scan.reverse || scan.intent == TPCC_FOR_READING);
    tpcc_encode_key(scan.from, from);
    tpcc_encode_key(scan.to, to);
    return tx->store->scan(tx, from, to, &scan, ret, ret_count);
}

void tpcc_put(struct tpcc_tx *tx, const struct tpcc_row *row)
{
    char name[TPCC_KEY_BYTES], value[TPCC_VALUE_BYTES];
    tpcc_encode_key(row->key, name);
    tpcc_encode_value(row, value);
    tx->store->put(tx, name, value);
}

void tpcc_delete(struct tpcc_tx *tx, struct tpcc_key key)
{
    char name[TPCC_KEY_BYTES];
    tpcc_encode_key(key, name);
    tx->store->remove(tx, name);
}

void tpcc_add(struct tpcc_tx *tx, struct tpcc_key key, int64_t amount)
{
    char name[TPCC_KEY_BYTES];
    KV_ASSERT(key.table == TPCC_WAREHOUSE_PAID || key.table == TPCC_DISTRICT_PAID);
    tpcc_encode_key(key, name);
    tx->store->add(tx, name, amount);
}
