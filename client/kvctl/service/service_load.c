/* SPDX-License-Identifier: Apache-2.0 */
/* service_load: the keys of a backup go into an empty store by ordinary writes [rule 36]. */
#include "client/kvctl/service/service_backup.h"
#include "client/lib/kv_cursor.h"

/* Writes in flight: enough to fill entries, and few enough for a replica's queue. */
#define WRITES_MAX      256
#define WRITE_BYTES_MAX ((size_t)4 * 1024 * 1024)

/* Between two looks at whether the user has interrupted. */
#define RUN_MS 100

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

static const char *write_all(struct bft_image image, kv_client **client, uint64_t timeout_ms)
{
    kv_status status = KV_OK;
    struct bft_key row;
    for (bool more = true; more && status == KV_OK;) {
        size_t bytes = 0;
        for (uint32_t i = 0; i < WRITES_MAX && bytes < WRITE_BYTES_MAX && status == KV_OK &&
                             (more = bft_image_next(&image, &row));
             i++) {
            const kv_op op = {.code = KV_OP_PUT,
                              .key = kv_bytes_of(row.key.data, row.key.size),
                              .value = kv_bytes_of(row.value.data, row.value.size),
                              .ttl_ms = row.ttl_ms,
                              .deadline_us = kv_now_us() + 1000 * timeout_ms};
            on_written(&status, kv_submit(*client, &op, on_written, &status), NULL);
            bytes += row.value.size;
        }
        while (kv_client_outstanding(*client) > 0 && !kvctl_interrupted()) {
            (void)kv_client_run(*client, RUN_MS);
        }
        if (kvctl_interrupted()) {
            kv_client_close(client); /* The callbacks must run while `status` exists. */
            return "interrupted";
        }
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

struct source {
    kv_client **client;
    uint64_t timeout_ms;
};

static kv_status read_page(void *context, const kv_op *op, kv_result **ret)
{
    const struct source *source = context;
    kv_op timed = *op;
    timed.deadline_us = kv_now_us() + 1000 * source->timeout_ms;
    return kvctl_execute(*source->client, &timed, ret);
}

static const char *compare_all(struct bft_image image, kv_client **client, uint64_t timeout_ms)
{
    kv_cursor cursor;
    const kv_result *page = NULL;
    bool same = true;
    kv_cursor_init(&cursor, read_page, &(struct source){client, timeout_ms},
                   &(kv_op){.code = KV_OP_SCAN});
    while (same && kv_cursor_next(&cursor, &page)) {
        for (uint32_t i = 0; same && i < kv_result_count(page); i++) {
            same = is_next(&image, kv_result_key(page, i), kv_result_value(page, i));
        }
    }
    if (kv_cursor_finish(&cursor) != KV_OK) {
        return text_of(*client, cursor.status);
    }
    return same && is_next(&image, (kv_bytes){0}, (kv_bytes){0})
               ? NULL
               : "a scan differs from the backup, so somebody else has written meanwhile";
}

const char *service_backup_load(const struct service_backup *backup, kv_client **client,
                                uint64_t timeout_ms)
{
    const char *why = write_all(backup->image, client, timeout_ms);
    return why != NULL ? why : compare_all(backup->image, client, timeout_ms);
}
