/* SPDX-License-Identifier: Apache-2.0 */
/* kv_past: see the header. */
#include "client/lib/history/kv_past.h"

#include <endian.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/lib/kv_internal.h"
#include "multicast/base/clock.h"
#include "multicast/base/grow.h"

/* Each window costs a pass over the history. The first is small, since its reader may want only one
 * page. */
#define FIRST_BYTES ((size_t)2 * 1024 * 1024)

/* ---- Windows ---- */

static kv_slice copy_to(uint8_t *room, kv_slice bytes)
{
    if (bytes.size > 0) {
        memmove(room, bytes.data, bytes.size);
    }
    return kv_slice_of(room, bytes.size);
}

static size_t size_of(const struct kv_changed *changed)
{
    return sizeof *changed + changed->key.size + changed->old.size;
}

static struct kv_changed *copy_changed(struct kv_changed *room, const struct kv_changed *changed)
{
    *room = *changed;
    room->key = copy_to((uint8_t *)(room + 1), changed->key);
    room->old = copy_to((uint8_t *)(room + 1) + changed->key.size, changed->old);
    return room;
}

static void drop(struct kv_past *past, struct kv_changed *changed)
{
    KV_ASSERT(past->bytes >= size_of(changed));
    past->bytes -= size_of(changed);
    kv_free(changed);
}

void kv_past_close(struct kv_past *past)
{
    while (past->count > 0) {
        drop(past, past->changed[--past->count]);
    }
    KV_ASSERT(past->bytes == 0);
    kv_free(past->changed);
    past->changed = NULL;
    past->capacity = 0;
    past->is_loaded = false;
}

static int compare_changed(const void *left, const void *right)
{
    const struct kv_changed *a = *(struct kv_changed *const *)left;
    const struct kv_changed *b = *(struct kv_changed *const *)right;
    const int order = kv_slice_compare(a->key, b->key);
    return order != 0 ? order : kv_timestamp_compare(a->first.version, b->first.version);
}

/* [watches.md, OW1] Timestamps order a key's changes, in whichever partitions it has been. */
static void join_changes(struct kv_past *past)
{
    size_t kept = 0;
    if (past->count > 0) {
        qsort(past->changed, past->count, sizeof(struct kv_changed *), compare_changed);
    }
    for (size_t i = 0; i < past->count; i++) {
        struct kv_changed *next = past->changed[i];
        if (kept == 0 || !kv_slice_equal(past->changed[kept - 1]->key, next->key)) {
            past->changed[kept++] = next;
            continue;
        }
        if (kv_timestamp_compare(next->last, past->changed[kept - 1]->last) > 0) {
            past->changed[kept - 1]->last = next->last;
            past->changed[kept - 1]->first.hash = next->first.hash;
        }
        drop(past, next);
    }
    past->count = kept;
}

/* Leave the farthest keys to a later window. */
static void narrow(struct kv_past *past)
{
    size_t first = 0;
    join_changes(past);
    while (past->bytes > past->bytes_max / 4 * 3 && past->count - first > 1) {
        if (past->backward) {
            drop(past, past->changed[first++]);
            past->window.from = copy_to(past->from, past->changed[first]->key);
        } else {
            past->window.to = copy_to(past->to, past->changed[--past->count]->key);
            drop(past, past->changed[past->count]);
        }
    }
    KV_ASSERT(first < past->count); /* Each window gets the reader further. */
    past->count -= first;
    memmove(past->changed, past->changed + first, past->count * sizeof(struct kv_changed *));
}

struct intake {
    struct kv_past *past;
    struct kv_past_answer answer;
};

static void take_answer(kv_client *client, void *context)
{
    struct intake *intake = context;
    struct kv_past *past = intake->past;
    const kv_result *result = intake->answer.result;
    (void)client;
    KV_GROW(past->changed, past->count + result->count, past->capacity);
    for (uint32_t i = 1; i < result->count; i++) {
        const struct wire_row *row = &result->rows[i];
        struct kv_changed changed = {.has_old = row->present, .key = row->key, .old = row->value};
        wire_read_past_entry(&intake->answer.entries, &changed.first);
        changed.last = changed.first.version;
        past->changed[past->count] = copy_changed(kv_alloc(size_of(&changed)), &changed);
        past->count++;
        past->bytes += size_of(&changed);
    }
    if (past->bytes > past->bytes_max) {
        narrow(past);
    }
}

static kv_status load_partition(struct kv_past *past, uint32_t partition)
{
    kv_client *client = kv_snapshot_client(past->snapshot);
    struct wire_past_question question = {past->at_us, past->positions[partition], 0};
    kv_status status;
    do {
        struct intake intake = {.past = past};
        kv_snapshot_touch(past->snapshot);
        status = kv_history_ask(client, partition, past->window, question, &intake.answer);
        if (status == KV_OK && intake.answer.facts.since_us > past->at_us) {
            kv_set_error(client, "partition %u does not have that history", partition);
            (void)kv_history_seek(client, past->window, past->at_us, &(struct token){0});
            status = KV_SNAPSHOT_TOO_OLD; /* The seek has named the oldest moment. */
        } else if (status == KV_OK && !kv_try(client, take_answer, &intake)) {
            status = KV_CLOSED;
        }
        kv_result_free(intake.answer.result);
        question.from = intake.answer.facts.next;
    } while (status == KV_OK && question.from != 0);
    return status;
}

kv_status kv_past_load(struct kv_past *past, struct wire_range range, bool backward)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    kv_status status = KV_OK;
    range.to = copy_to(room, range.to);
    past->window.from = copy_to(past->from, range.from);
    past->window.to = copy_to(past->to, range.to);
    kv_past_close(past);
    past->backward = backward;
    past->bytes_max = past->bytes_max == 0 ? FIRST_BYTES : KV_PAST_WINDOW_BYTES;
    for (uint32_t partition = 1; partition <= past->partitions && status == KV_OK; partition++) {
        status = load_partition(past, partition);
    }
    join_changes(past);
    past->is_loaded = status == KV_OK;
    return status;
}

/* Return how many changed keys are below this one. */
static size_t rank_of(const struct kv_past *past, kv_slice key)
{
    size_t low = 0;
    KV_ASSERT(past->is_loaded);
    for (size_t high = past->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (kv_slice_compare(past->changed[middle]->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* ---- Rows ---- */

struct stat_bytes {
    uint8_t of[WIRE_ROW_STAT_BYTES];
};

static bool was_over(const struct kv_past *past, uint64_t date_ms)
{
    return date_ms != 0 && date_ms <= past->at_us / 1000;
}

static uint64_t date_of(struct wire_life life)
{
    return life.kind == WIRE_LIFE_DATE ? life.end_ms : 0;
}

bool kv_past_had(const struct kv_past *past, const struct kv_changed *changed)
{
    return changed->first.old_version.clock.value != 0 &&
           !was_over(past, date_of(changed->first.old_life));
}

/* The views also show keys that are past their date. */
static struct wire_row unchanged_row(const struct kv_past *past, const kv_result *found, uint32_t i)
{
    return was_over(past, (uint64_t)kv_result_end(found, i))
               ? (struct wire_row){.key = found->rows[i].key}
               : found->rows[i];
}

/* A time to live counts from now, as in the rows that have not changed. */
static struct wire_row old_row(const struct kv_past *past, const struct kv_changed *changed,
                               struct stat_bytes *stat)
{
    const struct wire_life life = changed->first.old_life;
    if (!kv_past_had(past, changed)) {
        return (struct wire_row){.key = changed->key};
    }
    int64_t left_ms = life.kind == WIRE_LIFE_LEASE ? WIRE_TTL_SESSION : WIRE_TTL_NONE;
    if (life.end_ms != 0) {
        const uint64_t now_ms = kv_unix_us() / 1000;
        left_ms = life.end_ms > now_ms ? (int64_t)(life.end_ms - now_ms) : 1;
    }
    const uint64_t clock = htobe64(changed->first.old_version.clock.value);
    const uint16_t group = htobe16(changed->first.old_version.group.value);
    const uint64_t times[] = {htobe64(date_of(life)), htobe64((uint64_t)left_ms)};
    memcpy(stat->of, &clock, sizeof clock);
    memcpy(stat->of + sizeof clock, &group, sizeof group);
    memcpy(stat->of + WIRE_KEY_VERSION_BYTES, times, sizeof times);
    return (struct wire_row){changed->key, changed->old, true, stat->of};
}

static kv_status check_old(const struct kv_past *past, const struct kv_changed *changed)
{
    if (changed->has_old || !kv_past_had(past, changed)) {
        return KV_OK;
    }
    kv_client *client = kv_snapshot_client(past->snapshot);
    kv_set_error(client,
                 "one command replaced over 32 MiB, so the history has a value only from %s on: "
                 "that of '%.*s'",
                 kv_time_text(changed->first.version.clock.value).text, (int)changed->key.size,
                 (const char *)changed->key.data);
    kv_text_tame(client->error);
    return KV_SNAPSHOT_TOO_OLD;
}

/* ---- Keys ---- */

struct sought {
    struct wire_row *row;
    struct kv_changed *copy; /* A later key may need another window. */
    struct stat_bytes stat;
};

static int compare_sought(const void *left, const void *right)
{
    return kv_slice_compare(((const struct sought *)left)->row->key,
                            ((const struct sought *)right)->row->key);
}

kv_status kv_past_find(struct kv_past *past, kv_slice key, kv_slice end,
                       const struct kv_changed **ret)
{
    const kv_status status =
        past->is_loaded && wire_range_has(past->window, key)
            ? KV_OK
            : kv_past_load(past, (struct wire_range){key, end}, /* backward */ false);
    const size_t rank = status == KV_OK ? rank_of(past, key) : past->count;
    *ret = rank < past->count && kv_slice_equal(past->changed[rank]->key, key) ? past->changed[rank]
                                                                               : NULL;
    return status;
}

static kv_status look_back(struct kv_past *past, struct sought *sought, kv_slice end)
{
    const struct kv_changed *changed;
    const kv_status status = kv_past_find(past, sought->row->key, end, &changed);
    if (changed == NULL) {
        return status;
    }
    sought->copy = kv_try_alloc(kv_snapshot_client(past->snapshot), size_of(changed));
    if (sought->copy == NULL) {
        return KV_CLOSED;
    }
    *sought->row = old_row(past, copy_changed(sought->copy, changed), &sought->stat);
    return check_old(past, sought->copy);
}

kv_status kv_past_read_keys(struct kv_past *past, const kv_op *op, kv_result **ret)
{
    kv_client *client = kv_snapshot_client(past->snapshot);
    const kv_op one = {KV_OP_MGET, .keys = &op->key, .count = 1, .deadline_us = op->deadline_us};
    kv_result *found = NULL;
    kv_status status =
        kv_snapshot_read_views(past->snapshot, op->code == KV_OP_GET ? &one : op, &found);
    const uint32_t count = kv_result_count(found);
    struct sought *sought =
        status == KV_OK ? kv_try_alloc(client, count * (sizeof *sought + sizeof *sought->row))
                        : NULL;
    if (sought == NULL) {
        kv_result_free(found);
        return status == KV_OK ? KV_CLOSED : status;
    }
    struct wire_row *rows = (struct wire_row *)(sought + count);
    for (uint32_t i = 0; i < count; i++) {
        rows[i] = unchanged_row(past, found, i);
        sought[i].row = &rows[i];
    }
    qsort(sought, count, sizeof *sought, compare_sought);
    uint8_t room[KV_KEY_BYTES_MAX];
    const kv_slice end = wire_key_after(sought[count - 1].row->key, room);
    size_t bytes = 0;
    for (uint32_t i = 0; i < count && status == KV_OK; i++) {
        status = look_back(past, &sought[i], end);
        bytes += sought[i].row->value.size;
        if (bytes > KV_BODY_BYTES_MAX) {
            kv_set_error(client, "an answer has at most %d bytes; read fewer keys",
                         KV_BODY_BYTES_MAX);
            status = KV_TOO_LARGE;
        }
    }
    if (status == KV_OK) {
        status = kv_give_rows(client, op->code, &(kv_result){.count = count, .rows = rows}, ret);
    }
    for (uint32_t i = 0; i < count; i++) {
        kv_free(sought[i].copy);
    }
    kv_free(sought);
    kv_result_free(found);
    return status;
}

/* ---- Ranges ---- */

struct page {
    kv_op op; /* for the views */
    bool counts, backward;
    struct wire_range rest; /* that has not been read */
    kv_result result;       /* `more` says whether there is such a rest */
    struct wire_digest digest;
    size_t bytes;
    uint8_t from[KV_KEY_BYTES_MAX], to[KV_KEY_BYTES_MAX];
    struct wire_row rows[KV_SCAN_ROWS_MAX];
    struct stat_bytes stats[KV_SCAN_ROWS_MAX + 1];
};

/* False: the page is full. */
static bool add_row(struct page *page, struct wire_row row)
{
    if (!row.present) {
        return true;
    }
    if (!page->counts) {
        row.value.size = page->op.code == KV_OP_KEYS ? 0 : row.value.size;
        page->bytes += row.key.size + row.value.size;
        if (page->result.count == page->op.limit ||
            (page->result.count > 0 && page->bytes > KV_SCAN_BYTES_MAX)) {
            page->result.more = true;
            return false;
        }
        page->rows[page->result.count++] = row;
    }
    wire_digest_add_row(&page->digest, row.key, row.stat);
    return true;
}

/* Both `found` and the window have all their keys of `part`. */
static kv_status merge(const struct kv_past *past, const kv_result *found, struct wire_range part,
                       struct page *page)
{
    size_t low = rank_of(past, part.from);
    size_t high = part.to.size == 0 ? past->count : rank_of(past, part.to);
    kv_status status = KV_OK;
    bool has_room = true;
    for (uint32_t i = 0; has_room && status == KV_OK && (i < found->count || low < high);) {
        const struct kv_changed *changed =
            low < high ? past->changed[page->backward ? high - 1 : low] : NULL;
        const int order = changed != NULL && i < found->count
                              ? kv_slice_compare(changed->key, found->rows[i].key)
                              : 0;
        if (changed == NULL || (page->backward ? order < 0 : order > 0)) {
            has_room = add_row(page, unchanged_row(past, found, i++));
            continue;
        }
        has_room = add_row(page, old_row(past, changed, &page->stats[page->result.count]));
        status = has_room && page->op.code != KV_OP_KEYS ? check_old(past, changed) : KV_OK;
        i += order == 0;
        low += !page->backward;
        high -= page->backward;
    }
    return status;
}

/* Read the next part of the range. The page's rows borrow from *found and from the window. */
static kv_status read_part(struct kv_past *past, struct page *page, kv_result **found)
{
    struct wire_range *rest = &page->rest;
    struct wire_range part = wire_range_common(*rest, past->window);
    kv_status status = KV_OK;
    if (!past->is_loaded || wire_range_is_empty(part) ||
        !(page->backward ? kv_slice_equal(part.to, rest->to)
                         : kv_slice_equal(part.from, rest->from))) {
        status = kv_past_load(past, *rest, page->backward);
        part = past->window;
    }
    kv_op op = page->op;
    op.from = kv_bytes_of(part.from.data, part.from.size);
    op.to = kv_bytes_of(part.to.data, part.to.size);
    op.limit = (uint32_t)MIN(op.limit + past->count, KV_SCAN_ROWS_MAX); /* Some may be new keys. */
    status = status == KV_OK ? kv_snapshot_read_views(past->snapshot, &op, found) : status;
    if (status != KV_OK) {
        return status;
    }
    uint8_t room[KV_KEY_BYTES_MAX];
    if ((*found)->more && page->backward) {
        part.from = (*found)->rows[(*found)->count - 1].key;
    } else if ((*found)->more) {
        part.to = wire_key_after((*found)->rows[(*found)->count - 1].key, room);
    }
    page->result.more = !wire_range_is_within(*rest, part);
    status = merge(past, *found, part, page);
    if (page->backward) {
        rest->to = copy_to(page->to, part.from);
    } else {
        rest->from = copy_to(page->from, part.to);
    }
    return status;
}

kv_status kv_past_read_range(struct kv_past *past, const kv_op *op, struct wire_range range,
                             kv_result **ret)
{
    kv_client *client = kv_snapshot_client(past->snapshot);
    struct page *page = kv_try_alloc(client, sizeof *page);
    if (page == NULL) {
        return KV_CLOSED;
    }
    page->counts = op->code == KV_OP_COUNT;
    page->backward = op->code == KV_OP_SCAN_REVERSE;
    page->op = (kv_op){page->counts ? KV_OP_KEYS : op->code, .deadline_us = op->deadline_us,
                       .limit = op->limit == 0 || page->counts ? KV_SCAN_ROWS_MAX
                                                               : MIN(op->limit, KV_SCAN_ROWS_MAX)};
    page->rest = (struct wire_range){copy_to(page->from, range.from), copy_to(page->to, range.to)};
    page->result =
        (kv_result){.more = !wire_range_is_empty(range), .has_digest = true, .rows = page->rows};
    kv_result *found = NULL;
    kv_status status = KV_OK;
    while (status == KV_OK && page->result.more && page->result.count == 0) {
        kv_result_free(found);
        found = NULL;
        status = read_part(past, page, &found);
    }
    page->result.number = page->counts ? (int64_t)page->digest.count : 0;
    wire_digest_write(page->digest, page->result.digest);
    status = status == KV_OK ? kv_give_rows(client, op->code, &page->result, ret) : status;
    kv_result_free(found);
    kv_free(page);
    return status;
}
