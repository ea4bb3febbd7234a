/* SPDX-License-Identifier: Apache-2.0 */
/* service_load: the keys of a backup go into an empty store by ordinary writes [bft.md, rule
 * 36]. */
#include "client/kvctl/cli/progress.h"
#include "client/kvctl/service/service_backup.h"
#include "client/lib/kv_cursor.h"

/* Writes in flight: enough to fill entries, and few enough for a replica's queue. */
#define WRITES_MAX      256
#define WRITE_ROWS_MAX  8192
#define WRITE_BYTES_MAX ((size_t)4 * 1024 * 1024)

/* One write ends once it has reached either. */
#define BATCH_ROWS  512
#define BATCH_BYTES ((size_t)256 * 1024)

/* Between two looks at whether the user has interrupted. */
#define RUN_MS 100

struct load {
    kv_client **client;
    uint64_t timeout_ms;
    struct kvctl_progress progress;
};

static void tell(struct load *load, const char *part, const struct bft_image *rest, size_t total,
                 bool has_ended)
{
    if (has_ended || rest->rows.size > 0) {
        kvctl_progress_tell(&load->progress, part, has_ended ? total : total - rest->rows.size,
                            total);
    }
}

static void on_written(void *context, kv_status status, kv_result *result)
{
    kv_status *first_failure = context;
    (void)result;
    if (*first_failure == KV_OK) {
        *first_failure = status;
    }
}

static const char *text_of(const kv_client *client, kv_status status)
{
    return client != NULL && kv_client_error(client)[0] != '\0' ? kv_client_error(client)
                                                                : kv_status_text(status);
}

/* Take the next rows, and return how many. Rows without a TTL go together, as in an import. */
static uint32_t submit_next(struct load *load, struct bft_image *image, kv_status *status)
{
    kv_bytes keys[BATCH_ROWS], values[BATCH_ROWS];
    kv_op op = {.code = KV_OP_MPUT, .keys = keys, .values = values};
    const size_t size = image->rows.size;
    struct bft_key row = {0};
    while (op.count < BATCH_ROWS && size - image->rows.size < BATCH_BYTES && row.ttl_ms == 0 &&
           bft_image_next(image, &row)) {
        keys[op.count] = kv_bytes_of(row.key.data, row.key.size);
        values[op.count] = kv_bytes_of(row.value.data, row.value.size);
        op.count += row.ttl_ms == 0;
    }
    op.deadline_us = kv_now_us() + 1000 * load->timeout_ms;
    if (op.count > 0) {
        on_written(status, kv_submit(*load->client, &op, on_written, status), NULL);
    }
    if (row.ttl_ms != 0) {
        const kv_op put = {.code = KV_OP_PUT,
                           .key = keys[op.count],
                           .value = values[op.count],
                           .ttl_ms = row.ttl_ms,
                           .deadline_us = op.deadline_us};
        on_written(status, kv_submit(*load->client, &put, on_written, status), NULL);
    }
    return op.count + (row.ttl_ms != 0);
}

static const char *write_all(struct load *load, struct bft_image image)
{
    kv_client **client = load->client;
    kv_status status = KV_OK;
    const size_t total = image.rows.size;
    kvctl_progress_expect(&load->progress, total);
    for (uint32_t taken = 1; taken > 0 && status == KV_OK;) {
        const size_t size = image.rows.size;
        for (uint32_t rows = 0; taken > 0 && status == KV_OK && rows < WRITE_ROWS_MAX &&
                                kv_client_outstanding(*client) < WRITES_MAX &&
                                size - image.rows.size < WRITE_BYTES_MAX;
             rows += taken) {
            taken = submit_next(load, &image, &status);
        }
        while (kv_client_outstanding(*client) > 0 && !kvctl_interrupted()) {
            (void)kv_client_run(*client, RUN_MS);
        }
        if (kvctl_interrupted()) {
            kv_client_close(client); /* The callbacks must run while `status` exists. */
            return "interrupted";
        }
        tell(load, "loading", &image, total, taken == 0 && status == KV_OK);
    }
    return status == KV_OK ? NULL : text_of(*client, status);
}

/* Return true if the snapshot's next key is this one or, for an empty key, if none is left. Keys
 * with a TTL may have expired by now. */
static bool is_next(struct bft_image *image, kv_bytes key, kv_bytes value)
{
    struct bft_key row;
    while (bft_image_next(image, &row)) {
        if (kv_slice_equal(row.key, kv_slice_of(key.data, key.size))) {
            return kv_slice_equal(row.value, kv_slice_of(value.data, value.size));
        }
        if (row.ttl_ms == 0) {
            return false;
        }
    }
    return key.size == 0;
}

static kv_status read_page(void *context, const kv_op *op, kv_result **ret)
{
    const struct load *load = context;
    kv_op timed = *op;
    timed.deadline_us = kv_now_us() + 1000 * load->timeout_ms;
    return kvctl_execute(*load->client, &timed, ret);
}

static const char *compare_all(struct load *load, struct bft_image image)
{
    const size_t total = image.rows.size;
    kv_cursor cursor;
    const kv_result *page = NULL;
    bool same = true;
    kv_cursor_init(&cursor, read_page, load, &(kv_op){.code = KV_OP_SCAN});
    kvctl_progress_expect(&load->progress, total);
    while (same && kv_cursor_next(&cursor, &page)) {
        for (uint32_t i = 0; same && i < kv_result_count(page); i++) {
            same = is_next(&image, kv_result_key(page, i), kv_result_value(page, i));
        }
        tell(load, "comparing", &image, total, /* has_ended */ false);
    }
    if (kv_cursor_finish(&cursor) != KV_OK) {
        return text_of(*load->client, cursor.status);
    }
    same = same && is_next(&image, (kv_bytes){0}, (kv_bytes){0});
    tell(load, "comparing", &image, total, same);
    return same ? NULL : "a scan differs from the backup, so somebody else has written meanwhile";
}

const char *service_backup_load(const struct service_backup *backup, kv_client **client,
                                const struct kvctl_options *options, uint64_t timeout_ms)
{
    struct load load = {.client = client, .timeout_ms = timeout_ms};
    kvctl_progress_begin(&load.progress, options, "restore");
    const char *why = write_all(&load, backup->image);
    why = why != NULL ? why : compare_all(&load, backup->image);
    kvctl_progress_clear(&load.progress);
    return why;
}
