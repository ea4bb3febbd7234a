/* SPDX-License-Identifier: Apache-2.0 */
/* import: 'kvctl import' stores the rows of a file.
 *
 * Rows are collected in a window. While one window is being stored the next is read, and it is sent
 * only when the first is done; so the last row of a key wins, as if they were stored one by one.
 * Rows without expiry go as one MPUT for each partition. If that is refused they are tried singly,
 * so that only the rows at fault fail. Paged Redis collections are stored last (import_paged.h). */
#include "client/kvctl/cli/command.h"
#include "client/kvctl/cli/fence.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/transfer/import_paged.h"
#include "client/kvctl/transfer/import_redis.h"
#include "client/kvctl/transfer/rows.h"
#include "client/kvctl/transfer/transfer.h"
#include "multicast/file/file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define WINDOW_ROWS  8192
#define WINDOW_BYTES ((size_t)4 * 1024 * 1024)
#define BATCH_ROWS   512
#define BATCH_BYTES  ((size_t)256 * 1024)

/* Between two tries of rows that are locked. */
#define LOCKED_PAUSE_MS 100

struct entry {
    uint64_t line, item;
    uint32_t number;  /* in the window, in the order of the file */
    uint32_t batched; /* entries of the command that this one is the first of */
    uint32_t partition;
    uint32_t ttl_ms;
    int64_t expires_at_ms;
    bool spares_value; /* the row is stored only if the key is absent or empty */
    size_t at;         /* the offset of the key and value in the window's bytes */
    kv_bytes key, value;
    kv_status status;
    struct import *import;      /* set in the first entry of a command */
    const struct entry *winner; /* another row of its key is stored instead */
};

struct window {
    uint32_t count;
    struct kv_buffer bytes;
    struct entry entries[WINDOW_ROWS];
};

/* Neighbouring rows that failed alike are one message. */
struct failures {
    uint64_t first, last, item;
    char why[sizeof((struct rows *)0)->why];
};

struct import {
    const struct kvctl_options *options;
    const char *name;
    kv_client *client; /* NULL: a dry run */
    bool if_absent;
    bool has_named_holder;
    struct rows rows;
    struct paged_import collections;
    struct kvctl_transfer progress;
    struct window *filling, *flying;
    uint64_t stored, kept, failed;
    uint64_t expired; /* rows whose date had passed when they were read */
    struct failures failures;
    char refusal[sizeof((struct rows *)0)->why]; /* the reason of the last one */
    kv_status stop;                              /* not OK: the cluster takes no more */
};

/* ---- Failures ---- */

static void tell_failures(struct import *import)
{
    struct failures *failures = &import->failures;
    char place[64];
    if (failures->first == 0) {
        return;
    }
    if (failures->item != 0) {
        (void)snprintf(place, sizeof place, "line %" PRIu64 ", item %" PRIu64, failures->first,
                       failures->item);
    } else if (failures->last > failures->first) {
        (void)snprintf(place, sizeof place, "lines %" PRIu64 " to %" PRIu64, failures->first,
                       failures->last);
    } else {
        (void)snprintf(place, sizeof place, "line %" PRIu64, failures->first);
    }
    kvctl_transfer_clear(&import->progress);
    kvctl_warn(import->options, "import: %s: %s: %s", import->name, place, failures->why);
    failures->first = 0;
}

static void fail_row(struct import *import, uint64_t line, uint64_t item, const char *why)
{
    struct failures *failures = &import->failures;
    import->failed++;
    if (failures->first == 0 || item != 0 || line != failures->last + 1 ||
        strcmp(why, failures->why) != 0) {
        tell_failures(import);
        *failures = (struct failures){.first = line, .item = item};
        (void)snprintf(failures->why, sizeof failures->why, "%s", why);
    }
    failures->last = line;
}

static void warn(void *context, const char *text)
{
    struct import *import = context;
    kvctl_transfer_clear(&import->progress);
    kvctl_warn(import->options, "import: %s: %s", import->name, text);
}

/* ---- Storing a window ---- */

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct entry *first = context;
    (void)result;
    if (status == KV_REFUSED) {
        (void)snprintf(first->import->refusal, sizeof first->import->refusal,
                       "the cluster refused it: %s", kv_client_error(first->import->client));
    }
    for (uint32_t i = 0; i < first->batched; i++) {
        first[i].status = status;
    }
}

static void submit(struct import *import, struct entry *first, uint32_t count, kv_op op)
{
    kv_status status;
    op.no_wait = true; /* one locked key must not hold up the others */
    op.policy = KV_POLICY_EXCHANGE;
    first->batched = count;
    first->import = import;
    if (request_fence_apply(kvctl_fence(), &op) != NULL) {
        on_done(first, KV_LOCKED, NULL); /* The rows are then sent one by one. */
        return;
    }
    while ((status = kv_submit(import->client, &op, on_done, first)) == KV_BUSY) {
        (void)kv_client_run(import->client, -1);
    }
    if (status != KV_OK) {
        on_done(first, status, NULL);
    }
}

/* The transaction ends with KV_EXISTS if the key has a value. */
static void submit_sparing(struct import *import, struct entry *entry)
{
    const kv_step is_empty = kv_step_of(KV_GUARD_EQ, entry->key, entry->value);
    const kv_step expiry = entry->expires_at_ms != 0
                               ? kv_step_number(KV_STEP_END, entry->key, entry->expires_at_ms)
                               : kv_step_number(KV_STEP_LAST, entry->key, entry->ttl_ms);
    const kv_step replace[] = {kv_step_of(KV_STEP_PUT, entry->key, entry->value), expiry};
    const kv_step create[] = {kv_step_of(KV_STEP_PUT_IF_ABSENT, entry->key, entry->value), expiry};
    const uint32_t count = expiry.number != 0 ? 2 : 1;
    submit(import, entry, 1,
           (kv_op){.code = KV_OP_TXN,
                   .guards = &is_empty,
                   .guard_count = 1,
                   .steps = replace,
                   .step_count = count,
                   .otherwise = create,
                   .otherwise_count = count});
}

static void submit_one(struct import *import, struct entry *entry)
{
    if (entry->spares_value) {
        submit_sparing(import, entry);
        return;
    }
    const kv_step steps[] = {kv_step_of(import->if_absent ? KV_STEP_PUT_IF_ABSENT : KV_STEP_PUT,
                                        entry->key, entry->value),
                             kv_step_number(KV_STEP_END, entry->key, entry->expires_at_ms)};
    const kv_op dated = {.code = KV_OP_TXN, .steps = steps, .step_count = 2};
    const kv_op other = {.code = import->if_absent ? KV_OP_PUT_IF_ABSENT : KV_OP_PUT,
                         .key = entry->key,
                         .value = entry->value,
                         .ttl_ms = entry->ttl_ms};
    submit(import, entry, 1, entry->expires_at_ms != 0 ? dated : other);
}

static bool is_plain(const struct import *import, const struct entry *entry)
{
    return !import->if_absent && entry->winner == NULL && entry->ttl_ms == 0 &&
           entry->expires_at_ms == 0 && !entry->spares_value;
}

/* Send the plain rows of one partition from `first` on; returns how many. */
static uint32_t submit_batch(struct import *import, struct entry *first, uint32_t left)
{
    kv_bytes keys[BATCH_ROWS], values[BATCH_ROWS];
    uint32_t count = 0;
    for (size_t bytes = 0;
         count < left && count < BATCH_ROWS && bytes < BATCH_BYTES &&
         first[count].partition == first->partition && is_plain(import, &first[count]);
         count++) {
        keys[count] = first[count].key;
        values[count] = first[count].value;
        bytes += keys[count].size + values[count].size;
    }
    submit(import, first, count,
           (kv_op){.code = KV_OP_MPUT, .keys = keys, .values = values, .count = count});
    return count;
}

static int compare_keys(const struct entry *a, const struct entry *b)
{
    return kv_slice_compare(kv_slice_of(a->key.data, a->key.size),
                            kv_slice_of(b->key.data, b->key.size));
}

static int by_number(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;
    return (a->number > b->number) - (a->number < b->number);
}

static int by_place(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;
    const int order =
        a->partition != b->partition ? (a->partition > b->partition ? 1 : -1) : compare_keys(a, b);
    return order != 0 ? order : by_number(a, b);
}

static void send_window(struct import *import, struct window *window)
{
    struct entry *entries = window->entries;
    for (struct entry *entry = entries; entry < entries + window->count; entry++) {
        entry->key.data = window->bytes.data + entry->at;
        entry->value.data = window->bytes.data + entry->at + entry->key.size;
        entry->partition = kv_client_partition_of(import->client, entry->key);
    }
    qsort(entries, window->count, sizeof *entries, by_place);
    for (uint32_t first = 0, end = 0; first < window->count; first = end) {
        while (end < window->count && compare_keys(&entries[first], &entries[end]) == 0) {
            end++;
        }
        const struct entry *winner = &entries[import->if_absent ? first : end - 1];
        for (uint32_t i = first; i < end; i++) {
            entries[i].winner = &entries[i] == winner ? NULL : winner;
        }
    }
    for (uint32_t i = 0; i < window->count;) {
        if (is_plain(import, &entries[i])) {
            i += submit_batch(import, &entries[i], window->count - i);
        } else if (entries[i++].winner == NULL) {
            submit_one(import, &entries[i - 1]);
        }
    }
    (void)kv_client_run(import->client, 0);
}

static void await_all(struct import *import)
{
    while (kv_client_outstanding(import->client) > 0) {
        (void)kv_client_run(import->client, -1);
    }
}

/* Returns how many rows were sent again. */
static uint32_t retry(struct import *import, struct window *window, bool first)
{
    uint32_t count = 0;
    for (struct entry *entry = window->entries; entry < window->entries + window->count; entry++) {
        if (entry->status == KV_LOCKED || (first && entry->status == KV_REFUSED)) {
            submit_one(import, entry);
            count++;
        }
    }
    await_all(import);
    return count;
}

/* A collection's entry has no key, but kvctl_execute has noted its holder. */
static void name_holder(struct import *import, kv_bytes key)
{
    if (key.size > 0) {
        kvctl_find_holder(import->client, &(kv_op){.code = KV_OP_PUT, .key = key}, KV_LOCKED);
    }
    if (kvctl_locked_text(KV_LOCKED)[0] != '\0') {
        warn(import, kvctl_locked_text(KV_LOCKED));
    }
    import->has_named_holder = true;
}

static void count_entry(struct import *import, const struct entry *entry)
{
    if (entry->status == KV_LOCKED && !import->has_named_holder) {
        name_holder(import, entry->key);
    }
    if (entry->status == KV_EXISTS && entry->spares_value) {
        fail_row(import, entry->line, entry->item,
                 "it has no value, as with etcdctl --keys-only, and would empty a key that has "
                 "one; if that is meant, pipe the answer through: jq '.kvs[].value //= \"\"'");
        return;
    }
    if (entry->status == KV_OK || entry->status == KV_EXISTS) {
        *(entry->status == KV_OK ? &import->stored : &import->kept) += 1;
        return;
    }
    if (entry->status != KV_LOCKED && entry->status != KV_REFUSED &&
        entry->status != KV_TOO_LARGE) {
        import->stop = kv_status_in_doubt(import->stop) ? import->stop : entry->status;
    }
    if (kvctl_interrupted() && (entry->status == KV_IN_DOUBT || entry->status == KV_CLOSED)) {
        fail_row(import, entry->line, entry->item,
                 entry->status == KV_IN_DOUBT ? "interrupted; it may have been stored"
                                              : kv_status_text(KV_INTERRUPTED));
        return;
    }
    fail_row(import, entry->line, entry->item,
             entry->status == KV_REFUSED && import->refusal[0] != '\0' ? import->refusal
             : entry->status == KV_LOCKED ? "the key stayed locked; 'kvctl locks' shows the holder"
                                          : kv_status_text(entry->status));
}

/* Wait for the window that is being stored, and count its rows. */
static void land(struct import *import)
{
    struct window *window = import->flying;
    const uint64_t until_us =
        kv_now_us() + kvctl_timeout_ms(import->options, KVCTL_TIMEOUT_MS_DEFAULT) * 1000;
    bool failed = false;
    await_all(import);
    for (bool first = true;
         retry(import, window, first) > 0 && kv_now_us() < until_us && !kvctl_interrupted();
         first = false) {
        kvctl_pause(first ? 0 : LOCKED_PAUSE_MS);
    }
    for (struct entry *entry = window->entries; entry < window->entries + window->count; entry++) {
        if (entry->winner != NULL) {
            const kv_status status = entry->winner->status;
            entry->status = import->if_absent && status == KV_OK ? KV_EXISTS : status;
        }
        failed |= entry->status != KV_OK && (entry->status != KV_EXISTS || entry->spares_value);
    }
    if (failed) {
        qsort(window->entries, window->count, sizeof window->entries[0], by_number);
    }
    for (uint32_t i = 0; i < window->count; i++) {
        count_entry(import, &window->entries[i]);
    }
    window->count = 0;
    kv_buffer_clear(&window->bytes);
}

static void flush(struct import *import)
{
    land(import);
    if (import->stop == KV_OK && !kvctl_interrupted()) {
        struct window *full = import->filling;
        import->filling = import->flying;
        import->flying = full;
        send_window(import, full);
    }
}

/* Nothing may be in flight while the input is awaited: its deadline would pass. */
static void flush_all(void *context)
{
    struct import *import = context;
    if (import->client != NULL) {
        flush(import);
        land(import);
    }
}

static void add_row(struct import *import, const struct rows_row *row)
{
    struct window *window = import->filling;
    const bool spares_value = row->value_in_doubt && !import->if_absent;
    window->entries[window->count] = (struct entry){.line = row->line,
                                                    .item = row->item,
                                                    .number = window->count,
                                                    .ttl_ms = row->ttl_ms,
                                                    .expires_at_ms = row->expires_at_ms,
                                                    .spares_value = spares_value,
                                                    .at = window->bytes.size,
                                                    .key.size = row->key.size,
                                                    .value.size = row->value.size};
    kv_buffer_append(&window->bytes, row->key.data, row->key.size);
    kv_buffer_append(&window->bytes, row->value.data, row->value.size);
    if (++window->count == WINDOW_ROWS || window->bytes.size >= WINDOW_BYTES) {
        flush(import);
    } else if (window->count % BATCH_ROWS == 0) {
        (void)kv_client_run(import->client, 0);
    }
}

/* ---- The command ---- */

static void take_row(struct import *import, const struct rows_row *row)
{
    if (paged_import_take(&import->collections, row)) {
        return;
    }
    if (row->expires_at_ms != 0 && row->expires_at_ms / 1000 < time(NULL)) {
        import->expired++;
    }
    if (import->client == NULL) {
        import->stored++;
    } else {
        add_row(import, row);
    }
}

static void store_collections(struct import *import)
{
    struct paged_outcome outcome;
    *(import->if_absent ? &import->kept : &import->stored) += import->collections.replaced;
    while (import->stop == KV_OK && !kvctl_interrupted() &&
           paged_import_store_next(&import->collections, &outcome)) {
        if (outcome.status == KV_INVALID) {
            fail_row(import, outcome.line, outcome.item, outcome.why);
        } else {
            count_entry(import, &(struct entry){.line = outcome.line,
                                                .item = outcome.item,
                                                .status = outcome.status});
        }
        uint64_t *count = outcome.status == KV_OK       ? &import->stored
                          : outcome.status == KV_EXISTS ? &import->kept
                                                        : &import->failed;
        *count += outcome.rows - 1; /* The record and the pages share the fate of their head. */
        kvctl_transfer_tell(&import->progress, import->stored + import->kept,
                            import->rows.bytes_read);
    }
}

/* Returns how the reading ended; ROWS_ROW: before the end of the file. */
static enum rows_found read_all(struct import *import)
{
    struct rows *rows = &import->rows;
    enum rows_found found = ROWS_ROW;
    while (import->stop == KV_OK && !kvctl_interrupted() &&
           ((found = rows_next(rows)) == ROWS_ROW || found == ROWS_BAD_ROW)) {
        if (found == ROWS_BAD_ROW) {
            fail_row(import, rows->row.line, rows->row.item, rows->why);
        } else {
            take_row(import, &rows->row);
        }
        kvctl_transfer_tell(&import->progress, import->stored + import->kept, rows->bytes_read);
        found = ROWS_ROW;
    }
    flush_all(import);
    store_collections(import);
    tell_failures(import);
    kvctl_transfer_clear(&import->progress);
    if (import->collections.unused > 0 && import->collections.heads == NULL) {
        kvctl_note(import->options,
                   "import: rows of the gateway that were skipped: %" PRIu64
                   "; they are messages, cursors, or pages that no collection uses",
                   import->collections.unused);
    }
    return found;
}

static void print_counts(const struct import *import, bool whole)
{
    const bool dry = import->client == NULL;
    if (import->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout,
                         json_pack("{ss ss sI sI sI sb sb}", "op", "import", "status",
                                   whole && import->failed == 0 ? "ok" : "failed", "stored",
                                   (json_int_t)import->stored, "kept", (json_int_t)import->kept,
                                   "failed", (json_int_t)import->failed, "complete", whole,
                                   "dry_run", dry));
    } else if (dry || !kvctl_given(import->options, KVCTL_OPTION_QUIET)) {
        printf("%s %" PRIu64 " row%s", dry ? "would store" : "stored", import->stored,
               import->stored == 1 ? "" : "s");
        if (import->if_absent && !dry) {
            printf(", kept %" PRIu64 " that existed", import->kept);
        }
        printf(", %" PRIu64 " failed\n", import->failed);
    }
    (void)fflush(stdout);
}

static enum kvctl_exit run(struct import *import)
{
    const struct kvctl_options *options = import->options;
    kvctl_set_grace_ms(KVCTL_GRACE_MS);
    const enum rows_found found = read_all(import);
    const struct window *unsent = import->filling;
    const uint64_t line = unsent->count > 0 ? unsent->entries[0].line : import->rows.line;
    const bool collections_left = import->collections.heads != NULL;
    const bool began = import->stored + import->kept + import->failed > 0;
    if (found != ROWS_BAD_FILE || began) {
        print_counts(import, found == ROWS_END && unsent->count == 0 && !collections_left);
    }
    if (kvctl_interrupted()) {
        return kvctl_fail(
            options, KVCTL_EXIT_INTERRUPTED,
            "import: interrupted at line %" PRIu64 "; the same command can be run again", line);
    }
    if (import->stop != KV_OK) {
        const bool is_lost = import->stop == KV_LOCK_LOST;
        return kvctl_fail(options, format_exit_of(import->stop, /* is_write */ true),
                          "import: %s; nothing was sent from line %" PRIu64
                          " on%s; %s, then run the same command again",
                          is_lost ? "the job's lock has ended" : kv_client_error(import->client),
                          line, collections_left ? ", and large Redis collections are missing" : "",
                          is_lost ? "take the lock" : "see 'kvctl status'");
    }
    if (found == ROWS_BAD_FILE) {
        return began ? kvctl_fail(options, KVCTL_EXIT_FAILURE,
                                  "import: %s: line %" PRIu64 ": %s; nothing after that was read",
                                  import->name, import->rows.line, import->rows.why)
                     : kvctl_fail(options, KVCTL_EXIT_USAGE, "import: %s: %s", import->name,
                                  import->rows.why);
    }
    if (!began && import->collections.unused == 0) {
        warn(import, "it has no rows");
    }
    if (import->expired > 0) {
        kvctl_warn(options,
                   "import: %s: rows whose " ROWS_EXPIRES " has passed, so that their keys do not "
                   "exist: %" PRIu64,
                   import->name, import->expired);
    }
    return import->failed == 0 ? KVCTL_EXIT_OK : KVCTL_EXIT_FAILURE;
}

/* An empty read first, so that rows are grouped by the cluster's map, and so that a cluster that
 * is down or refuses this client gives one message. */
static enum kvctl_exit connect_to(struct import *import)
{
    const enum kvctl_exit code = kvctl_connect_any(import->options, &import->client);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const kv_op probe = {.code = KV_OP_KEYS, .from = {"a", 1}, .to = {"a", 1}, .limit = 1};
    const kv_status status = kv_execute(import->client, &probe, NULL);
    return status == KV_OK ? code
                           : kvctl_fail_status(import->options, import->client, status, "import");
}

/* A Redis is copied through a gateway, so this command may not know any cluster to ask. */
static enum kvctl_exit check_lock(const struct kvctl_options *options)
{
    const struct kv_endpoints_options given = {.list = options->endpoints,
                                               .path = options->cluster};
    struct kvctl_target target = {0};
    struct kv_endpoints_error error;
    kv_client *client = NULL;
    const bool asks = kvctl_fence()->token.clock != 0 &&
                      kv_endpoints_find(&given, &target.endpoints, &error) == STATUS_OK;
    const enum kvctl_exit code = asks ? kvctl_connect(options, &target, &client) : KVCTL_EXIT_OK;
    kv_client_close(&client);
    kvctl_target_close(&target);
    return code;
}

/* The path may be a mistyped address, whose password must not be shown. */
static enum kvctl_exit fail_to_open(const struct kvctl_options *options, const char *path)
{
    const int code = errno;
    const char *why = strerror(code);
    const char *colon = strchr(path, ':');
    const char *at = colon == NULL ? NULL : strrchr(colon, '@');
    if (at != NULL || strstr(path, "://") != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "import: cannot read %s%s: %s; the address of a Redis or Valkey server "
                          "begins with redis://",
                          at == NULL ? "" : "***", at == NULL ? path : at, why);
    }
    return kvctl_fail(options, KVCTL_EXIT_USAGE, "import: cannot read %s: %s", path,
                      file_explain(path, code).text);
}

enum kvctl_exit kvctl_run_import(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    const char *path = kvctl_arguments_of(command, options).words[0];
    if (kvctl_is_redis_url(path)) {
        const enum kvctl_exit code = check_lock(options);
        return code == KVCTL_EXIT_OK ? kvctl_import_redis(options, path) : code;
    }
    if (options->gateway != NULL || options->source_password_file != NULL ||
        options->gateway_password_file != NULL || options->ca_file != NULL) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "import: --gateway, --ca-file and the password files need a redis:// source");
    }
    const bool is_stdin = strcmp(path, "-") == 0;
    const int descriptor = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
    struct stat file;
    if (descriptor < 0 || fstat(descriptor, &file) != 0) {
        return fail_to_open(options, path);
    }
    struct import import = {.options = options,
                            .name = is_stdin ? "stdin" : path,
                            .if_absent = kvctl_given(options, KVCTL_OPTION_IF_ABSENT),
                            .rows = {.descriptor = descriptor,
                                     .path = path,
                                     .format = options->format,
                                     .key_column = options->key_column,
                                     .value_column = options->value_column,
                                     .charset = options->charset,
                                     .lease_ttl_ms = (uint32_t)options->lease_ttl_ms,
                                     .anyway = kvctl_given(options, KVCTL_OPTION_ANYWAY),
                                     .warn = warn,
                                     .before_waiting = flush_all,
                                     .context = &import},
                            .filling = kv_alloc_zero(1, sizeof(struct window)),
                            .flying = kv_alloc_zero(1, sizeof(struct window))};
    kvctl_catch_signals();
    kvctl_transfer_begin(&import.progress, options, "import",
                         S_ISREG(file.st_mode) ? (uint64_t)file.st_size : 0);
    enum kvctl_exit code =
        kvctl_given(options, KVCTL_OPTION_DRY_RUN) ? KVCTL_EXIT_OK : connect_to(&import);
    import.collections =
        (struct paged_import){.client = import.client, .if_absent = import.if_absent};
    code = code == KVCTL_EXIT_OK ? run(&import) : code;
    paged_import_close(&import.collections);
    kv_client_close(&import.client);
    rows_close(&import.rows);
    kv_buffer_close(&import.filling->bytes);
    kv_buffer_close(&import.flying->bytes);
    kv_free(import.filling);
    kv_free(import.flying);
    if (!is_stdin) {
        close(descriptor);
    }
    return kvctl_flush(options, code);
}
