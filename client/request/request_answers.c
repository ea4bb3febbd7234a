/* SPDX-License-Identifier: Apache-2.0 */
/* request_answers: each receipt is rewritten by its own transaction, which its version guards. One
 * that has changed meanwhile is that of a later request. */
#include "client/request/request_answers.h"

#include <jansson.h>

#include "client/format/removal.h"
#include "client/format/write_receipt.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_pages.h"
#include "multicast/wire/level.h"
#include "partition/command/receipt.h"

/* This many transactions are in flight, so that they share syncs but delay no other client. */
#define WINDOW 64

/* The nodes are asked at this interval whether they still have results, and each answer may take
 * this long. A new leader may have to wait a minute for the oracle's list of sessions. */
#define SHED_LOOK_MS   200
#define SHED_ANSWER_MS 2000
#define SHED_US        90000000
#define SHED_SLOW_US   3000000

struct dropping {
    kv_client *client;
    kv_status status;
    uint32_t in_flight;
    uint64_t count;
};

/* Append a receipt without its answer. Return false if it has none, or the row is no receipt. */
typedef bool stripper(const kv_result *page, uint32_t row, struct kv_buffer *ret);

static bool strip_call(const kv_result *page, uint32_t row, struct kv_buffer *ret)
{
    const kv_bytes value = kv_result_value(page, row);
    if (!wire_is_receipt(format_slice(kv_result_key(page, row))) ||
        value.size <= WIRE_RECEIPT_HEAD_BYTES) {
        return false;
    }
    kv_buffer_append(ret, value.data, WIRE_RECEIPT_HEAD_BYTES);
    ret->data[WIRE_RECEIPT_HEAD_BYTES - 1] |= WIRE_RECEIPT_NO_TEXT;
    return true;
}

static bool strip_write(const kv_result *page, uint32_t row, struct kv_buffer *ret)
{
    return format_receipt_strip(kv_result_value(page, row), kv_result_version(page, row), ret);
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct dropping *dropping = context;
    dropping->in_flight--;
    dropping->count += status == KV_OK && kv_result_number(result) != 0;
    dropping->status = dropping->status == KV_OK ? status : dropping->status;
}

static void await_at_most(struct dropping *dropping, uint32_t in_flight)
{
    while (dropping->in_flight > in_flight) {
        (void)kv_client_run(dropping->client, /* timeout_ms */ -1);
    }
}

/* The mark lets the write pass a full disk, and a freeze. */
static void rewrite(struct dropping *dropping, const kv_result *page, uint32_t row, kv_bytes value)
{
    const kv_bytes key = kv_result_key(page, row);
    const kv_step guards[] = {format_removal_mark(key),
                              kv_step_of(KV_GUARD_VERSION, key, kv_result_version(page, row))};
    const kv_step steps[] = {kv_step_of(KV_STEP_PUT, key, value),
                             kv_step_number(KV_STEP_END, key, kv_result_end(page, row))};
    const kv_op op = {.code = KV_OP_TXN,
                      .guards = guards,
                      .guard_count = 2,
                      .steps = steps,
                      .step_count = kv_result_end(page, row) != 0 ? 2 : 1};
    dropping->status = kv_submit(dropping->client, &op, on_done, dropping);
    dropping->in_flight += dropping->status == KV_OK;
    await_at_most(dropping, WINDOW - 1);
}

/* Only a scan in reverse tells versions and expiries without a snapshot. */
static void drop_in(struct dropping *dropping, struct wire_range range, kv_reader *read,
                    stripper *strip)
{
    struct kv_buffer value = {0};
    const kv_result *page = NULL;
    kv_cursor cursor;
    kv_cursor_init(&cursor, read, dropping->client,
                   &(kv_op){.code = KV_OP_SCAN_REVERSE,
                            .number = KV_SCAN_LOOSE,
                            .from = format_bytes(range.from),
                            .to = format_bytes(range.to)});
    while (dropping->status == KV_OK && kv_cursor_next(&cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page) && dropping->status == KV_OK; row++) {
            kv_buffer_clear(&value);
            if (strip(page, row, &value)) {
                rewrite(dropping, page, row, format_bytes(kv_buffer_slice(&value)));
            }
        }
        await_at_most(dropping, 0);
    }
    const kv_status status = kv_cursor_finish(&cursor);
    dropping->status = dropping->status == KV_OK ? status : dropping->status;
    kv_buffer_close(&value);
}

struct shedding {
    uint32_t nodes, sessions;
};

static void hear_node(void *context, uint32_t node, kv_bytes answer)
{
    (void)node;
    struct shedding *shedding = context;
    json_t *fields = json_loadb(answer.data, answer.size, 0, NULL);
    shedding->nodes++;
    shedding->sessions += (uint32_t)json_integer_value(json_object_get(fields, "sessions"));
    json_decref(fields);
}

/* An idle client's last result stays in its partition for a day, and so in backups. */
static kv_status shed_results(kv_client *client, void (*on_slow)(const void *context),
                              const void *context)
{
    uint64_t slow_us = kv_now_us() + SHED_SLOW_US;
    const uint64_t until_us = kv_now_us() + SHED_US;
    const char *question = "{\"ask\":\"shed\",\"begin\":true}";
    kv_cluster_status *nodes = NULL;
    kv_status status = kv_cluster_status_patiently(client, /* all */ 0, SHED_ANSWER_MS, &nodes);
    while (status == KV_OK) {
        struct shedding shedding = {0};
        status =
            kv_inspect(client, nodes, /* all */ 0, question, SHED_ANSWER_MS, hear_node, &shedding);
        if (status != KV_OK || (shedding.nodes > 0 && shedding.sessions == 0)) {
            break;
        }
        question = shedding.nodes > 0 ? "{\"ask\":\"shed\"}" : question;
        if (kv_now_us() >= slow_us) {
            slow_us = UINT64_MAX;
            on_slow(context);
        }
        status = kv_now_us() < until_us ? KV_OK : KV_UNAVAILABLE;
        (void)kv_client_run(client, SHED_LOOK_MS);
    }
    kv_cluster_status_free(nodes);
    return status;
}

kv_status request_drop_answers(kv_client *client, void (*on_slow)(const void *context),
                               const void *context, uint64_t *ret_count)
{
    struct dropping dropping = {.client = client};
    uint8_t room[KV_KEY_BYTES_MAX];
    drop_in(&dropping, format_hidden_range(/* all */ true), kv_read_client, strip_write);
    if (dropping.status == KV_OK) {
        drop_in(&dropping, wire_receipts_under(/* prefix */ (kv_slice){0}, room),
                kv_read_with_receipts, strip_call);
        dropping.status =
            dropping.status == KV_OK ? shed_results(client, on_slow, context) : dropping.status;
    }
    *ret_count = dropping.count;
    return dropping.status;
}
