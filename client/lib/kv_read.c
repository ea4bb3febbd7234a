/* SPDX-License-Identifier: Apache-2.0 */
/* kv_read: see the header. A read keeps a copy of its steps, to send the TXN if it must. */
#include "client/lib/kv_read.h"

#include <stdlib.h>
#include <string.h>

#include "client/lib/kv_internal.h"
#include "client/lib/kv_variant.h"
#include "multicast/base/clock.h"
#include "multicast/wire/users.h"

/* One piece of memory: this, the steps, their keys, the rows and the bytes of the keys. */
struct reading {
    kv_client *client;
    kv_done done;
    void *context;
    bool shared;
    bool has_one_key, has_gets, has_stats;
    kv_op txn;
    kv_bytes *keys;
    struct wire_row *rows;
    kv_step steps[];
};

/* NULL: there is no memory. */
static struct reading *reading_new(kv_client *client, const kv_op *op)
{
    const uint32_t count = op->step_count;
    size_t size = count * (sizeof(kv_step) + sizeof(kv_bytes) + sizeof(struct wire_row));
    for (uint32_t i = 0; i < count; i++) {
        size += op->steps[i].key.size;
    }
    struct reading *reading = malloc(sizeof *reading + size);
    if (reading == NULL) {
        return NULL;
    }
    *reading = (struct reading){.client = client, .has_one_key = true, .txn = *op};
    reading->keys = (kv_bytes *)(reading->steps + count);
    reading->rows = (struct wire_row *)(reading->keys + count);
    reading->txn.steps = reading->steps;
    reading->txn.deadline_us = kv_deadline_of(client, op);
    uint8_t *bytes = (uint8_t *)(reading->rows + count);
    for (uint32_t i = 0; i < count; i++) {
        const kv_bytes key = op->steps[i].key;
        reading->keys[i] = kv_bytes_of(memcpy(bytes, key.data, key.size), key.size);
        reading->steps[i] = (kv_step){.code = op->steps[i].code, .key = reading->keys[i]};
        reading->has_one_key = reading->has_one_key && key.size == reading->keys[0].size &&
                               memcmp(bytes, reading->keys[0].data, key.size) == 0;
        reading->has_gets = reading->has_gets || op->steps[i].code == KV_STEP_GET;
        reading->has_stats = reading->has_stats || op->steps[i].code == KV_STEP_STAT;
        bytes += key.size;
    }
    return reading;
}

/* False: a key has expired by our clock, which only an ordered read can confirm [gate.md, R18]; or
 * the rows are more than the TXN could return. */
static bool make_rows(struct reading *reading, const kv_result *found)
{
    const int64_t now_ms = reading->txn.stale_ok ? 0 : (int64_t)(kv_unix_us() / 1000);
    bool sound = true;
    size_t bytes = 0;
    for (uint32_t i = 0; i < reading->txn.step_count; i++) {
        const uint32_t row = reading->has_one_key && reading->has_stats ? 0 : i;
        struct wire_row *made = &reading->rows[i];
        *made = (struct wire_row){.key = kv_slice_of(reading->keys[i].data, reading->keys[i].size),
                                  .present = kv_result_present(found, row)};
        if (!made->present) {
            continue;
        }
        const uint8_t *stat = found->rows[row].stat;
        const int64_t end_ms = reading->has_stats ? kv_result_end(found, row) : found->number;
        made->value = reading->steps[i].code == KV_STEP_GET ? found->rows[row].value
                                                            : kv_slice_of(stat, WIRE_STAT_BYTES);
        sound = sound && (stat != NULL || !reading->has_stats) && (end_ms == 0 || end_ms > now_ms);
        bytes += made->value.size;
    }
    return sound && bytes <= KV_BODY_BYTES_MAX;
}

static void on_read(void *context, kv_status status, kv_result *found)
{
    struct reading *reading = context;
    const bool answered = status == KV_OK || status == KV_NOT_FOUND;
    const bool may_need_log = answered || status == KV_REFUSED || status == KV_TOO_LARGE ||
                              (status == KV_UNAVAILABLE && kv_now_us() < reading->txn.deadline_us);
    if (answered && make_rows(reading, found)) {
        kv_result result = *found;
        result.rows = reading->rows;
        result.count = reading->txn.step_count;
        result.place_count = 0;
        result.number = 1; /* its guards have held */
        reading->done(reading->context, KV_OK, &result);
    } else if (may_need_log) {
        status = kv_submit_variant(reading->client, &reading->txn,
                                   (struct kv_variant){.shared = reading->shared}, reading->done,
                                   reading->context);
        if (status != KV_OK) {
            reading->done(reading->context, status, NULL);
        }
    } else {
        reading->done(reading->context, status, found);
    }
    free(reading);
}

/* A client that does not know the level tries it: older nodes refuse what they cannot decode. */
static bool may_have_level(const kv_client *client, unsigned level)
{
    return client->discovery.welcomes == 0 || client_level(client->core).number >= level;
}

static kv_status submit_reading(struct reading *reading)
{
    kv_client *client = reading->client;
    struct kv_variant variant = {.shared = reading->shared, .apart = true};
    kv_op op = {.code = KV_OP_MGET,
                .key = reading->keys[0],
                .keys = reading->keys,
                .count = reading->txn.step_count,
                .deadline_us = reading->txn.deadline_us,
                .stale_ok = reading->txn.stale_ok,
                .policy = reading->txn.policy};
    if (reading->has_stats && reading->has_one_key) {
        op.code = KV_OP_GET;
        variant.number = reading->has_gets ? WIRE_GET_STAT : WIRE_GET_STAT_ONLY;
    } else if (reading->has_stats) {
        variant.number = WIRE_MGET_VERSIONS;
    }
    if (reading->has_stats &&
        !may_have_level(client, reading->has_one_key ? WIRE_LEVEL_READS : WIRE_LEVEL_RANGES)) {
        return KV_UNSUPPORTED;
    }
    return kv_submit_variant(client, &op, variant, on_read, reading);
}

static kv_status submit_locks(kv_client *client, const kv_op *op, kv_done done, void *context)
{
    const unsigned level = client_level(client->core).number;
    const kv_op all = {.code = KV_OP_LOCKS, .limit = op->limit, .deadline_us = op->deadline_us};
    struct kv_variant variant = {0};
    if (level >= WIRE_LEVEL_READS) {
        variant.number =
            op->token.clock != 0 ? -(int64_t)(op->token.clock & INT64_MAX) : op->number;
    } else if (op->number != 0) {
        return KV_UNSUPPORTED;
    }
    if (level >= WIRE_LEVEL_USERS && op->count <= WIRE_USER_PREFIXES_MAX) {
        variant.prefixes = op->keys;
        variant.prefix_count = op->count;
    }
    return kv_submit_variant(client, &all, variant, done, context);
}

static bool has_valid_keys(const kv_client *client, const kv_op *op)
{
    bool valid = op->step_count <= kv_client_steps_max(client);
    for (uint32_t i = 0; valid && i < op->step_count; i++) {
        valid = op->steps[i].key.size > 0 && kv_fits_key(op->steps[i].key);
    }
    return valid;
}

static bool may_fail(const kv_step *steps, uint32_t count)
{
    bool may = false;
    for (uint32_t i = 0; i < count && steps != NULL && !may; i++) {
        const kv_step_code code = steps[i].code;
        may = code == KV_STEP_PUT_IF_ABSENT || code == KV_STEP_CAS || code == KV_STEP_INCR ||
              code == KV_STEP_END || code == KV_STEP_LAST;
    }
    return may;
}

static int64_t number_for(const kv_client *client, const kv_op *op)
{
    const bool names =
        op->code == KV_OP_TXN && client->sealed == NULL &&
        (may_fail(op->steps, op->step_count) || may_fail(op->otherwise, op->otherwise_count));
    return names ? WIRE_TXN_NAMES_STEP : 0;
}

kv_status kv_submit_read(kv_client *client, const kv_op *op, bool shared, kv_done done,
                         void *context)
{
    if (client == NULL) {
        return KV_INVALID;
    }
    if (op->code == KV_OP_LOCKS && !client->spent) {
        return submit_locks(client, op, done, context);
    }
    const bool reads = !client->spent && client->sealed == NULL && done != NULL &&
                       kv_is_plain_read(op) && has_valid_keys(client, op);
    struct reading *reading = reads ? reading_new(client, op) : NULL;
    if (reading != NULL) {
        reading->done = done;
        reading->context = context;
        reading->shared = shared;
        if (submit_reading(reading) == KV_OK) {
            return KV_OK;
        }
        free(reading); /* the TXN gets the same refusal, in its own words, or none */
    }
    const struct kv_variant variant = {
        .shared = shared, .apart = true, .number = number_for(client, op)};
    return kv_submit_variant(client, op, variant, done, context);
}
