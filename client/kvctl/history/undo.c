/* SPDX-License-Identifier: Apache-2.0 */
/* undo: makes a plan from the history, shows it, and writes exactly that. Each write is guarded by
 * the version that the plan has seen. [docs/internals/protocol/history.md]
 *
 * H12 Undo writes the old values of H11, guarded by the versions of the last changes. It leaves out
 *     keys that already have their old value and expiry, which it compares by a hash, so a second
 *     run does only the rest. An absent key has no version to guard, so undo also reads the changes
 *     that came while it asked. It skips a key that has a lease in the plan's snapshot.
 *
 * Tests. tests/system/undo.sh, tests/system/undo_safety.sh */
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/collections/paged.h"
#include "client/format/reserved.h"
#include "client/kvctl/cli/advice.h"
#include "client/kvctl/cli/confirm.h"
#include "client/kvctl/cli/standby.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/prefix_slips.h"
#include "client/kvctl/data/request.h"
#include "client/kvctl/history/history_commands.h"
#include "client/kvctl/history/undo_cuts.h"
#include "client/kvctl/transfer/transfer.h"
#include "client/lib/history/kv_past.h"
#include "client/lib/kv_pages.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "partition/command/forms.h"

/* A batch is one transaction, which names each key up to three times. */
#define BATCH_KEYS            4096
#define BATCH_BYTES           ((size_t)KV_BODY_BYTES_MAX / 4 * 3)

#define COLLECTION_FIRST_BYTE 0xff

/* Without --dry-run, this many keys of each action are listed, and as many cut transactions. */
#define LISTED_KEYS 10

/* X(NAME, "word", "what follows the number of keys"); the first three write. */
#define ACTION_MAP(X)                                                                              \
    X(RESTORE, "restore", "to bring back")                                                         \
    X(REVERT, "revert", "to give the earlier value")                                               \
    X(DELETE, "delete", "to delete, which did not exist then")                                     \
    X(LATER, "skip-later", "skipped: changed again after --until")                                 \
    X(LEASED, "skip-leased", "skipped: the present or the earlier value has a lease")              \
    X(EXPIRED, "skip-expired", "skipped: the earlier value would have expired")                    \
    X(PAGED, "skip-collection", "skipped: a large Redis collection needs a backup")                \
    X(UNKNOWN, "skip-unknown", "skipped: its command replaced over 32 MiB, which was not kept")    \
    X(CONFLICT, "conflict", "not written: changed after the plan was made")

enum action {
#define X(name, word, text) ACTION_##name,
    ACTION_MAP(X)
#undef X
        ACTION_NONE
};

static const struct {
    const char *word, *text;
} actions[] = {
#define X(name, word, text) {word, text},
    ACTION_MAP(X)
#undef X
};

struct entry {
    enum action action;
    uint32_t at, key_size, value_size; /* in the batch's bytes */
    uint64_t end_ms;
    uint8_t version[KV_VERSION_BYTES];
};

struct batch {
    size_t count, size, weight;
    struct entry entries[BATCH_KEYS];
    uint8_t bytes[BATCH_BYTES];
};

struct undo {
    const struct kvctl_options *options;
    struct kvctl_selection selection;
    struct wire_range range;
    uint8_t range_end[KV_KEY_BYTES_MAX];
    kv_token token;
    kv_client *client;
    uint64_t seen_us;      /* the time of the plan's latest change */
    kv_snapshot *snapshot; /* While the plan is written, this has the changes after that time. */
    kv_result *present;    /* While the plan is made, this is a page of the keys as they are now. */
    uint32_t present_row;
    uint32_t databases; /* a bit for each other Redis database with a change under the prefix */
    struct undo_cuts cuts;
    struct kvctl_transfer progress;
    uint64_t counts[ACTION_NONE], planned, skipped, written, bytes;
    FILE *spool; /* has all batches, if there are several */
    int spool_error;
    struct batch batch;
    kv_step guards[BATCH_KEYS], steps[2 * BATCH_KEYS];
};

static bool is_dry(const struct undo *undo)
{
    return kvctl_given(undo->options, KVCTL_OPTION_DRY_RUN);
}

static bool is_whole(const struct undo *undo)
{
    return !kvctl_given(undo->options, KVCTL_OPTION_NO_WHOLE);
}

static void list_key(struct undo *undo, enum action action, kv_bytes key)
{
    const struct kvctl_options *options = undo->options;
    undo->counts[action]++;
    if (undo->counts[action] > LISTED_KEYS && !is_dry(undo) && action != ACTION_CONFLICT) {
        return;
    }
    kvctl_transfer_clear(&undo->progress);
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss so}", "action", actions[action].word, "key",
                                           format_bytes_json(options->encoding, key)));
    } else {
        printf("%s\t", actions[action].word);
        kvctl_print_bytes(options, key);
        fputc('\n', stdout);
    }
}

/* ---- The spool ---- */

static void spill(struct undo *undo)
{
    struct batch *batch = &undo->batch;
    if (undo->spool == NULL) {
        char path[PATH_MAX];
        const char *directory = getenv("TMPDIR");
        (void)snprintf(path, sizeof path, "%s/kvctl-undo-XXXXXX",
                       directory != NULL ? directory : "/tmp");
        undo->spool = fdopen(mkstemp(path), "w+");
        (void)unlink(path);
    }
    if (undo->spool == NULL ||
        fwrite(batch, offsetof(struct batch, entries), 1, undo->spool) != 1 ||
        fwrite(batch->entries, sizeof(struct entry), batch->count, undo->spool) != batch->count ||
        fwrite(batch->bytes, batch->size, 1, undo->spool) != 1 || fflush(undo->spool) != 0) {
        undo->spool_error = errno;
    }
    memset(batch, 0, offsetof(struct batch, entries));
}

static bool read_batch(struct undo *undo)
{
    struct batch *batch = &undo->batch;
    return fread(batch, offsetof(struct batch, entries), 1, undo->spool) == 1 &&
           fread(batch->entries, sizeof(struct entry), batch->count, undo->spool) == batch->count &&
           fread(batch->bytes, batch->size, 1, undo->spool) == 1;
}

/* ---- Planning ---- */

static bool is_selected(const struct undo *undo, const struct kv_changed *changed)
{
    const uint64_t until_us = undo->selection.until.last_us;
    return !undo_is_internal(changed->key) &&
           (until_us == 0 || changed->first.version.clock.value <= until_us);
}

/* A key that is already as it was needs nothing, so a second run does only the rest. */
static enum action judge(const struct undo *undo, const struct kv_past *past,
                         const struct kv_changed *changed)
{
    const uint64_t until_us = undo->selection.until.last_us;
    const struct wire_life life = changed->first.old_life;
    const bool had = kv_past_had(past, changed);
    const enum redis_row_kind kind = redis_row_kind_of(changed->key, changed->old);
    if (had && !changed->has_old) {
        return ACTION_UNKNOWN;
    }
    if (changed->first.hash == (had ? wire_past_hash(changed->old, life) : 0)) {
        return ACTION_NONE;
    }
    if (until_us != 0 && changed->last.clock.value > until_us) {
        return ACTION_LATER;
    }
    return !had                                                     ? ACTION_DELETE
           : life.kind == WIRE_LIFE_LEASE                           ? ACTION_LEASED
           : life.end_ms != 0 && life.end_ms <= kv_unix_us() / 1000 ? ACTION_EXPIRED
           : kind == REDIS_ROW_HEAD                                 ? ACTION_PAGED
           : changed->first.hash == 0                               ? ACTION_RESTORE
                                                                    : ACTION_REVERT;
}

static void add_write(struct undo *undo, enum action action, const struct kv_changed *changed)
{
    struct batch *batch = &undo->batch;
    const size_t weight = 3 * changed->key.size + changed->old.size;
    KV_ASSERT(action <= ACTION_DELETE);
    if (batch->count == BATCH_KEYS || batch->weight + weight > BATCH_BYTES) {
        spill(undo);
    }
    struct entry *entry = &batch->entries[batch->count++];
    *entry = (struct entry){action, (uint32_t)batch->size, (uint32_t)changed->key.size,
                            (uint32_t)changed->old.size, .end_ms = changed->first.old_life.end_ms};
    memcpy(entry->version, &(uint64_t){htobe64(changed->last.clock.value)}, sizeof(uint64_t));
    entry->version[KV_VERSION_BYTES - 1] = (uint8_t)changed->last.group.value;
    memcpy(batch->bytes + entry->at, changed->key.data, changed->key.size);
    memcpy(batch->bytes + entry->at + entry->key_size, changed->old.data, changed->old.size);
    batch->size += changed->key.size + changed->old.size;
    batch->weight += weight;
}

/* A large collection is not overwritten either, since that could not be undone. */
static kv_status spare_collection(const struct undo *undo, const struct kv_changed *changed,
                                  enum action *action)
{
    if (*action > ACTION_DELETE || (uint8_t)changed->first.hash != COLLECTION_FIRST_BYTE) {
        return KV_OK;
    }
    kv_result *row = NULL;
    const kv_op get = {.code = KV_OP_GET, .key = format_bytes(changed->key), .token = undo->token};
    const kv_status status = kvctl_execute(undo->client, &get, &row);
    if (redis_row_kind_of(changed->key, format_slice(kv_result_value(row, 0))) == REDIS_ROW_HEAD) {
        *action = ACTION_PAGED;
    }
    kv_result_free(row);
    return status == KV_NOT_FOUND ? KV_OK : status;
}

/* Keys are sought in ascending order, so one page serves many. */
static bool find_present(struct undo *undo, kv_slice key)
{
    for (; undo->present != NULL && undo->present_row < kv_result_count(undo->present);
         undo->present_row++) {
        if (kv_slice_equal(format_slice(kv_result_key(undo->present, undo->present_row)), key)) {
            return true;
        }
    }
    return false;
}

/* A lease's holder relies on its key until the lease ends, as an elected leader does. */
static kv_status spare_leased(struct undo *undo, kv_slice key, enum action *action)
{
    kv_status status = KV_OK;
    if (*action != ACTION_REVERT && *action != ACTION_DELETE) {
        return KV_OK;
    }
    if (!find_present(undo, key)) {
        const kv_op op = {.code = KV_OP_KEYS,
                          .number = KV_SCAN_LOOSE,
                          .from = format_bytes(key),
                          .to = format_bytes(undo->range.to)};
        kv_result_free(undo->present);
        undo->present = NULL;
        undo->present_row = 0;
        status = kv_snapshot_read_views(undo->snapshot, &op, &undo->present);
    }
    if (find_present(undo, key) &&
        kv_result_ttl(undo->present, undo->present_row) == WIRE_TTL_SESSION) {
        *action = ACTION_LEASED;
    }
    return status;
}

static kv_status plan_key(struct undo *undo, const struct kv_past *past,
                          const struct kv_changed *changed)
{
    enum action action = judge(undo, past, changed);
    kv_status status = spare_leased(undo, changed->key, &action);
    if (status == KV_OK) {
        status = spare_collection(undo, changed, &action);
    }
    if (status != KV_OK) {
        return status;
    }
    const bool writes = action <= ACTION_DELETE;
    const bool is_gone_anyway = action == ACTION_EXPIRED && changed->first.hash == 0;
    if (writes || action == ACTION_NONE || is_gone_anyway) {
        undo_cuts_add_back(&undo->cuts, changed->key);
    }
    if (action != ACTION_NONE) {
        undo->skipped += !writes;
        list_key(undo, action, format_bytes(changed->key));
    }
    if (writes && !is_dry(undo)) {
        add_write(undo, action, changed);
    }
    undo->planned += writes;
    return KV_OK;
}

static kv_status plan_window(struct undo *undo, const struct kv_past *past)
{
    for (size_t i = 0; i < past->count && undo->spool_error == 0; i++) {
        const struct kv_changed *changed = past->changed[i];
        kv_snapshot_touch(undo->snapshot);
        const kv_status status = is_selected(undo, changed) ? plan_key(undo, past, changed) : KV_OK;
        if (status != KV_OK) {
            return status;
        }
        undo->seen_us = MAX(undo->seen_us, changed->last.clock.value);
        undo->bytes += changed->old.size;
    }
    kvctl_transfer_tell(&undo->progress, undo->planned, undo->bytes);
    return KV_OK;
}

static kv_status open_past(struct undo *undo, uint64_t at_us)
{
    return kv_snapshot_open_at(undo->client, format_bytes(undo->range.from),
                               format_bytes(undo->range.to), at_us, &undo->snapshot);
}

static void note_last_cb(void *context, const struct kv_visited *change)
{
    struct kvctl_selection *selection = context;
    selection->until.last_us = MAX(selection->until.last_us, change->version.clock.value);
    selection->since.before_us = selection->until.last_us - 1;
}

/* Without --since, the times are those of the key's last change, or zero if there is none. */
static kv_status settle_times(struct undo *undo)
{
    const uint64_t until_us = undo->selection.until.last_us;
    if (undo->options->since == NULL) {
        return kv_history_visit(undo->client, undo->range, /* past */ NULL, note_last_cb,
                                &undo->selection);
    }
    const kv_status status =
        until_us == 0 ? KV_OK
                      : kv_history_seek(undo->client, undo->range, until_us, &(struct token){0});
    return status == KV_INVALID ? KV_OK : status; /* --until may be in the future. */
}

static void note_database_cb(void *context, const struct kv_visited *change)
{
    struct undo *undo = context;
    const kv_slice stored = change->key;
    if (redis_database_of(stored) < REDIS_DATABASES &&
        wire_range_has(undo->range, redis_user_key(stored))) {
        undo->databases |= 1U << redis_database_of(stored);
    }
}

/* Only a history of all keys knows of those that were deleted in another database. */
static kv_status find_omissions(struct undo *undo)
{
    const struct kv_past *past = kv_snapshot_past(undo->snapshot);
    const struct wire_range others = {REDIS_OWN_KEY("D"), REDIS_OWN_KEY("E")};
    (void)fflush(stdout);
    if (undo->options->since != NULL) {
        kvctl_warn_of_mirrored_time(undo->options, undo->client, undo->range, past->at_us);
    }
    if (undo->options->prefix != NULL && undo->range.from.size > 0) {
        (void)kv_history_visit(undo->client, others, past, note_database_cb, undo);
    }
    return undo->planned > 0 ? undo_cuts_find(&undo->cuts, undo->client, past, undo->range) : KV_OK;
}

/* If --since is before the history's beginning, print the command that begins there. */
static enum kvctl_exit fail_plan(const struct undo *undo, kv_status status)
{
    const struct kvctl_options *options = undo->options;
    const enum kvctl_exit code = kvctl_fail_status(options, undo->client, status, "undo");
    const uint64_t until_us = undo->selection.until.last_us;
    kv_history_facts facts;
    if (status != KV_SNAPSHOT_TOO_OLD || options->output == KVCTL_OUTPUT_JSON ||
        kvctl_given(options, KVCTL_OPTION_QUIET) ||
        kv_history_describe(undo->client, format_bytes(undo->range.from), &facts) != KV_OK ||
        facts.since_us <= undo->selection.since.before_us + 1 ||
        (until_us != 0 && until_us < facts.since_us)) {
        return code;
    }
    fprintf(stderr, "kvctl: undo: to take back all recorded changes, run: kvctl undo --since %s",
            kv_time_text(facts.since_us).text);
    static const bool replaced[KVCTL_OPTIONS] = {KVCTL_WITH(SINCE)};
    kvctl_advise_given(options, replaced);
    if (options->prefix == NULL) {
        kvctl_advise_word(" --", options->encoding, format_bytes(undo->range.from));
    }
    fputc('\n', stderr);
    return code;
}

static enum kvctl_exit plan(struct undo *undo)
{
    const kv_slice name = kv_buffer_slice(&undo->selection.name);
    undo->range = undo->options->prefix != NULL
                      ? wire_range_of_prefix(name, undo->range_end)
                      : (struct wire_range){name, wire_key_after(name, undo->range_end)};
    struct wire_range rest = undo->range;
    kv_status status = settle_times(undo);
    if (status != KV_OK) {
        return fail_plan(undo, status);
    }
    if (undo->selection.since.before_us == 0) {
        return KVCTL_EXIT_OK;
    }
    status = open_past(undo, undo->selection.since.before_us);
    kvctl_transfer_begin(&undo->progress, undo->options, "undo: planning", /* total_bytes */ 0);
    for (bool has_more = status == KV_OK; has_more;) {
        struct kv_past *past = kv_snapshot_past(undo->snapshot);
        status = kv_past_load(past, rest, /* backward */ false);
        if (status == KV_OK) {
            status = plan_window(undo, past);
        }
        has_more = status == KV_OK && !kv_slice_equal(past->window.to, rest.to);
        rest.from = past->window.to;
    }
    kvctl_transfer_clear(&undo->progress);
    if (status == KV_OK && undo->spool_error == 0) {
        status = find_omissions(undo);
    }
    const enum kvctl_exit code = status == KV_OK ? KVCTL_EXIT_OK : fail_plan(undo, status);
    kv_snapshot_close(&undo->snapshot);
    if (undo->spool != NULL) {
        spill(undo);
        undo->spool_error = fseek(undo->spool, 0, SEEK_SET) != 0 ? errno : undo->spool_error;
    }
    return undo->spool_error == 0
               ? code
               : kvctl_fail(undo->options, KVCTL_EXIT_FAILURE,
                            "undo: cannot write the plan to a temporary file: %s; nothing was "
                            "changed; set TMPDIR to a directory with room for the values",
                            strerror(undo->spool_error));
}

/* The writes are recorded too, and may push out the changes that a second run would need. */
static void warn_of_full_history(const struct undo *undo)
{
    kv_history_facts facts;
    if (kv_history_describe(undo->client, format_bytes(undo->range.from), &facts) == KV_OK &&
        facts.bytes > facts.bytes_max / 3) {
        kvctl_warn(undo->options,
                   "undo: its own writes may fill the history, and then it cannot be run again; to "
                   "be safe, first raise --max-mib with 'kvctl keep-history'");
    }
}

/* [H15] Even a change's own time does not order it against another partition that is ahead. */
static void warn_of_wrong_dates(const struct undo *undo)
{
    const uint64_t now_us = kv_unix_us();
    if (kvctl_given(undo->options, KVCTL_OPTION_SINCE) &&
        undo->seen_us > now_us + KV_PAST_LEAD_US) {
        kvctl_warn(undo->options,
                   "undo: changes are dated up to %" PRIu64 " s ahead of this machine's clock, so "
                   "the plan may take back changes from that long before --since, and the dates of "
                   "different keys may be out of order; check the plan and the clocks",
                   (undo->seen_us - now_us) / 1000000);
    }
}

static enum kvctl_exit confirm(const struct undo *undo)
{
    const struct kvctl_options *options = undo->options;
    const bool asks = undo->planned > 0 && !is_dry(undo) && !kvctl_given(options, KVCTL_OPTION_YES);
    const struct kv_time_text since = kv_time_text(undo->selection.since.before_us + 1);
    const uint64_t until_us = undo->selection.until.last_us;
    const bool hides_notes =
        kvctl_given(options, KVCTL_OPTION_QUIET) || options->output == KVCTL_OUTPUT_JSON;
    if (undo->selection.since.before_us != 0) {
        kvctl_note(options, "undo: the plan covers the changes from %s to %s", since.text,
                   until_us != 0 ? kv_time_text(until_us).text : "now");
    }
    for (enum action action = 0; action < ACTION_NONE; action++) {
        const uint64_t count = undo->counts[action];
        if (count > 0) {
            (action > ACTION_DELETE || (asks && hides_notes) ? kvctl_warn : kvctl_note)(
                options, "undo: %" PRIu64 " key%s %s%s", count, count == 1 ? "" : "s",
                actions[action].text,
                count > LISTED_KEYS && !is_dry(undo) ? " (--dry-run lists all)" : "");
        }
    }
    warn_of_wrong_dates(undo);
    if (undo->cuts.count > 0) {
        kvctl_warn(options, "undo: %" PRIu64 " transaction%s would be taken back only in part%s",
                   undo->cuts.count, undo->cuts.count == 1 ? "" : "s",
                   undo->cuts.count > undo->cuts.named_max ? " (--dry-run names all)" : "");
    }
    if (undo->cuts.count > 0 && is_whole(undo)) {
        return kvctl_fail(options, KVCTL_EXIT_CONDITION,
                          "undo: nothing was changed; include the keys that stay with a wider "
                          "--prefix or a later --until, which needs their history, or add "
                          "--no-whole if they may stay");
    }
    if (undo->spool != NULL) {
        kvctl_warn(options,
                   "undo: this takes several transactions, so readers may see a part of it; if it "
                   "is interrupted, run it again with %s--since %s%s%s",
                   is_whole(undo) ? "" : "--no-whole ", since.text,
                   until_us != 0 ? " --until " : "",
                   until_us != 0 ? kv_time_text(until_us).text : "");
        warn_of_full_history(undo);
    }
    return !asks || kvctl_agrees(options, STDIN_FILENO, "Undo these changes since %s?", since.text)
               ? KVCTL_EXIT_OK
               : kvctl_fail(options, KVCTL_EXIT_FAILURE,
                            "undo: nothing was changed; answer y, or add --yes");
}

/* ---- Writing ---- */

/* KV_MISMATCH: one of the keys has changed while undo asked. No guard would tell that of an absent
 * key that was put and deleted again. */
static kv_status check_entries(struct undo *undo, const struct entry *entries, size_t count)
{
    for (const struct entry *entry = entries; entry < entries + count; entry++) {
        const kv_slice key = kv_slice_of(undo->batch.bytes + entry->at, entry->key_size);
        const struct kv_changed *later;
        const kv_status status =
            kv_past_find(kv_snapshot_past(undo->snapshot), key, undo->range.to, &later);
        if (status != KV_OK || later != NULL) {
            return later != NULL ? KV_MISMATCH : status;
        }
    }
    return KV_OK;
}

static kv_status check_spool(struct undo *undo)
{
    kv_status status = KV_OK;
    while (status == KV_OK && read_batch(undo)) {
        status = check_entries(undo, undo->batch.entries, undo->batch.count);
    }
    return fseek(undo->spool, 0, SEEK_SET) == 0 ? status : KV_FAILED;
}

/* KV_MISMATCH: one of the keys has changed. */
static kv_status write_entries(struct undo *undo, const struct entry *entries, size_t count)
{
    KV_ASSERT(count > 0 && count <= BATCH_KEYS);
    kv_status status = check_entries(undo, entries, count);
    if (status != KV_OK) {
        return status;
    }
    kv_op op = {
        .code = KV_OP_TXN, .guards = undo->guards, .steps = undo->steps, .token = undo->token};
    for (const struct entry *entry = entries; entry < entries + count; entry++) {
        const uint8_t *bytes = undo->batch.bytes + entry->at;
        const kv_bytes key = kv_bytes_of(bytes, entry->key_size);
        const size_t version_size = entry->action == ACTION_RESTORE ? 0 : KV_VERSION_BYTES;
        undo->guards[op.guard_count++] =
            kv_step_of(KV_GUARD_VERSION, key, kv_bytes_of(entry->version, version_size));
        if (entry->action == ACTION_DELETE) {
            undo->steps[op.step_count++] = (kv_step){.code = KV_STEP_DELETE, .key = key};
            continue;
        }
        undo->steps[op.step_count++] =
            kv_step_of(KV_STEP_PUT, key, kv_bytes_of(bytes + key.size, entry->value_size));
        if (entry->end_ms != 0) {
            undo->steps[op.step_count++] = kv_step_number(KV_STEP_END, key, (int64_t)entry->end_ms);
        }
    }
    kv_result *result = NULL;
    status = kvctl_execute(undo->client, &op, &result);
    status = status == KV_OK && kv_result_number(result) == 0 ? KV_MISMATCH : status;
    undo->written += status == KV_OK ? count : 0;
    kv_result_free(result);
    return status;
}

/* Smaller and smaller parts find the keys that have changed, so that all others are written. */
static kv_status write_around_conflicts(struct undo *undo)
{
    const struct batch *batch = &undo->batch;
    for (size_t first = 0, count = batch->count; first < batch->count;) {
        const kv_status status = write_entries(undo, batch->entries + first, count);
        if (status != KV_OK && status != KV_MISMATCH) {
            return status;
        }
        if (status == KV_MISMATCH && count > 1) {
            count /= 2;
            continue;
        }
        if (status == KV_MISMATCH) {
            const struct entry *entry = &batch->entries[first];
            list_key(undo, ACTION_CONFLICT, kv_bytes_of(batch->bytes + entry->at, entry->key_size));
        }
        first += count;
        count = MIN(2 * count, batch->count - first);
    }
    return KV_OK;
}

static enum kvctl_exit carry_out(struct undo *undo)
{
    const struct kvctl_options *options = undo->options;
    kv_status status = open_past(undo, undo->seen_us);
    if (status == KV_OK && undo->spool == NULL) {
        status = write_entries(undo, undo->batch.entries, undo->batch.count);
    } else if (status == KV_OK && is_whole(undo)) {
        status = check_spool(undo);
    }
    kvctl_transfer_begin(&undo->progress, options, "undo", /* total_bytes */ 0);
    for (uint64_t bytes = 0; undo->spool != NULL && status == KV_OK && read_batch(undo);) {
        status = write_around_conflicts(undo);
        bytes += undo->batch.size;
        kvctl_transfer_tell_of(&undo->progress, undo->written, undo->planned, bytes);
    }
    kvctl_transfer_clear(&undo->progress);
    if (status != KV_OK && status != KV_MISMATCH) {
        return kvctl_fail_status(options, undo->client, status, "undo");
    }
    return undo->written == undo->planned
               ? KVCTL_EXIT_OK
               : kvctl_fail(options, KVCTL_EXIT_CONDITION,
                            "undo: keys have changed after the plan was made%s; run it again with "
                            "--since %s for a new plan, and with --until to skip them",
                            undo->written > 0 ? ", so their transactions may be cut" : "",
                            kv_time_text(undo->selection.since.before_us + 1).text);
}

static void print_outcome(const struct undo *undo)
{
    if (undo->options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = json_pack("{ss sb sI sI}", "op", "undo", "dry_run", is_dry(undo), "planned",
                                 (json_int_t)undo->planned, "written", (json_int_t)undo->written);
        for (enum action action = 0; action < ACTION_NONE; action++) {
            json_object_set_new(json, actions[action].word,
                                json_integer((json_int_t)undo->counts[action]));
        }
        const uint64_t before_us = undo->selection.since.before_us;
        const uint64_t until_us = undo->selection.until.last_us;
        json_object_update_new(
            json, json_pack("{sI ss? ss?}", "cut", (json_int_t)undo->cuts.count, "since",
                            before_us != 0 ? kv_time_text(before_us + 1).text : NULL, "until",
                            until_us != 0 ? kv_time_text(until_us).text : NULL));
        kvctl_print_json(stdout, json);
    } else if (undo->planned + undo->skipped == 0) {
        printf("nothing to undo%s\n", undo->options->prefix == NULL ? " for this key" : "");
    } else if (!is_dry(undo)) {
        printf("undone: %" PRIu64 " of %" PRIu64 " key%s\n", undo->written,
               undo->planned + undo->skipped, undo->planned + undo->skipped == 1 ? "" : "s");
    }
}

static enum kvctl_exit prepare(struct undo *undo, const struct kvctl_command *command)
{
    const struct kvctl_options *options = undo->options;
    enum kvctl_exit code = kvctl_read_selection(command, options, &undo->selection);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    /* A variable that is not set makes an empty prefix. */
    if ((undo->selection.name.size == 0) != kvctl_given(options, KVCTL_OPTION_ALL)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "undo: an empty --prefix matches all keys; give it together with --all "
                          "if you mean that");
    }
    code = kvctl_read_token(options, &undo->token);
    return code == KVCTL_EXIT_OK ? kvctl_connect_any(options, &undo->client) : code;
}

static enum kvctl_exit plan_and_write(struct undo *undo)
{
    enum kvctl_exit code = kvctl_flush(undo->options, plan(undo)); /* The plan must be seen. */
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    if (undo->options->prefix != NULL) {
        code = kvctl_check_databases(
            undo->options, undo->client, undo->range.from,
            "undo covers those only with --prefix '' --all; add --skip-databases to leave them",
            &undo->databases);
    }
    if (code == KVCTL_EXIT_OK) {
        code = confirm(undo);
    }
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    if (undo->planned > 0 && !is_dry(undo)) {
        code = carry_out(undo);
    }
    print_outcome(undo);
    return code;
}

enum kvctl_exit kvctl_run_undo(const struct kvctl_command *command,
                               const struct kvctl_options *options)
{
    if (options->since == NULL && (options->prefix != NULL || options->until != NULL)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "undo: give --since, such as 10m or a time that 'kvctl history' shows");
    }
    struct undo *undo = kv_alloc_zero(1, sizeof *undo);
    undo->options = options;
    undo->cuts.options = options;
    undo->cuts.named_max = is_dry(undo) ? UINT64_MAX : LISTED_KEYS;
    kvctl_catch_signals();
    enum kvctl_exit code = prepare(undo, command);
    if (code == KVCTL_EXIT_OK) {
        code = plan_and_write(undo);
    }
    undo_cuts_close(&undo->cuts);
    kv_result_free(undo->present);
    if (undo->spool != NULL) {
        (void)fclose(undo->spool);
    }
    kv_snapshot_close(&undo->snapshot);
    kv_client_close(&undo->client);
    kv_buffer_close(&undo->selection.name);
    kv_free(undo);
    return kvctl_flush(options, code);
}
