/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a file of 'kvctl import --dry-run'. The first byte chooses the options. */
#include <sys/mman.h>
#include <unistd.h>

#include "client/kvctl/transfer/import_paged.h"
#include "multicast/base/assert.h"
#include "multicast/base/limits.h"

/* A small gzip file can hold millions of rows. */
#define ROWS_MAX 100000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ignore_waiting(void *context)
{
    (void)context;
}

static void check_warning(void *context, const char *text)
{
    (void)context;
    KV_ASSERT(text[0] != '\0');
}

/* The low four bits choose a format, and each higher bit one option. '@' means no option. */
static void choose_options(uint8_t choice, struct rows *rows)
{
    static const char *const formats[16] = {
        NULL,        "json",       "object", "etcd",      "consul", "csv",        "tsv",
        "plain-tsv", "quoted-tsv", "comma",  "semicolon", "env",    "properties", "escaped-tsv"};
    rows->format = formats[choice & 0x0f];
    if ((choice & 0x10) != 0) {
        rows->key_column = "1";
        rows->value_column = "2";
    }
    rows->charset = (choice & 0x20) != 0 ? "windows-1252" : NULL;
    rows->lease_ttl_ms = (choice & 0x80) != 0 ? 1000 : 0;
}

static void read_rows(struct rows *rows, struct paged_import *collections)
{
    enum rows_found found = ROWS_ROW;
    for (int i = 0; i < ROWS_MAX && (found == ROWS_ROW || found == ROWS_BAD_ROW); i++) {
        found = rows_next(rows);
        KV_ASSERT(found != ROWS_SKIPPED && found != ROWS_INCOMPLETE);
        if (found == ROWS_ROW) {
            KV_ASSERT(rows->row.key.size > 0 && rows->row.key.size <= KV_KEY_BYTES_MAX);
            KV_ASSERT(rows->row.value.size <= KV_VALUE_BYTES_MAX);
            (void)paged_import_take(collections, &rows->row);
        } else if (found != ROWS_END) {
            KV_ASSERT(rows->why[0] != '\0');
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct rows rows = {.descriptor = memfd_create("import", MFD_CLOEXEC),
                        .warn = check_warning,
                        .before_waiting = ignore_waiting};
    const ssize_t written = pwrite(rows.descriptor, data + 1, size - 1, 0);
    KV_ASSERT(written == (ssize_t)size - 1);
    struct paged_import collections = {0};
    struct paged_outcome outcome;
    choose_options(data[0], &rows);
    read_rows(&rows, &collections);
    while (paged_import_store_next(&collections, &outcome)) {
        KV_ASSERT(outcome.status == KV_OK || outcome.why[0] != '\0');
    }
    paged_import_close(&collections);
    rows_close(&rows);
    (void)close(rows.descriptor);
    return 0;
}
