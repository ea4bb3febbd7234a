/* SPDX-License-Identifier: Apache-2.0 */
/* calls_table: see the header. Saved as u32 calls, then for each, by tag and timestamp:
 *
 *     u64+u16 session  u64 sequence  u32 attempt  u64+u16 timestamp  u64 until  u8 parked
 *     tag, procedure, argument, names, signal: each as u32 size and bytes
 *
 * If the call takes a receipt, `parked` has the bit SAVED_RECEIPT, and that field follows. With the
 * bit SAVED_CALLER, the size and the bytes of its user's name come last.
 * If the count has the bit SAVED_MARKS, the marks follow the calls. */
#include "partition/calls/calls_table.h"

#include "multicast/wire/users.h"

#include <stdlib.h>

enum {
    SAVED_PARKED = 1,
    SAVED_RECEIPT = 2,
    SAVED_READ_ONLY = 4,
    SAVED_CALLER = 8,
    SAVED_ONLY_GRANT = 16,
    SAVED_FINDS = 32 /* times the call's three bits `finds` */
};
#define SAVED_MARKS (UINT32_C(1) << 31)

void calls_table_init(struct calls_table *table)
{
    *table = (struct calls_table){0};
    TAILQ_INIT(&table->ended);
    TAILQ_INIT(&table->stirred);
    calls_marks_init(&table->marks);
}

void calls_table_stir(struct calls_table *table, struct calls_tag *tag, bool stirred)
{
    if (stirred && !tag->closing.stirred) {
        TAILQ_INSERT_TAIL(&table->stirred, tag, closing.link);
    } else if (!stirred && tag->closing.stirred) {
        TAILQ_REMOVE(&table->stirred, tag, closing.link);
    }
    tag->closing.stirred = stirred;
}

struct calls_tag *calls_table_tag(struct calls_table *table, kv_slice name)
{
    struct calls_tag *tag = NULL;
    HASH_FIND(hh, table->tags, name.data, name.size, tag);
    if (tag == NULL) {
        tag = kv_alloc_zero(1, sizeof *tag + name.size);
        TAILQ_INIT(&tag->entries);
        memcpy(tag->name, name.data, name.size);
        HASH_ADD_KEYPTR(hh, table->tags, tag->name, name.size, tag);
    }
    calls_table_stir(table, tag, true);
    return tag;
}

void calls_table_tidy(struct calls_table *table, struct calls_tag *tag)
{
    if (TAILQ_EMPTY(&tag->entries) && tag->closing.expected == 0 && tag->closing.batches == 0 &&
        tag->closing.borrowing == 0 && tag->closing.awaited == 0) {
        KV_ASSERT(table->tags != NULL);
        calls_table_stir(table, tag, false);
        HASH_DEL(table->tags, tag);
        kv_free(tag);
    }
}

/* Into all sums, or out of them. */
static void count(struct calls_table *table, struct calls_tag *tag, const struct calls_entry *entry,
                  int sign)
{
    const uint64_t parts[] = {entry->call.timestamp.clock.value, entry->until_us, entry->parked,
                              XXH3_64bits(entry->text.data, entry->text.size)};
    table->digest += (uint64_t)sign * XXH3_64bits(parts, sizeof parts);
    table->count += (uint32_t)sign;
    table->waiting += entry->until_us == 0 ? 0 : (uint32_t)sign;
    table->bytes += (size_t)sign * entry->size;
    *(entry->parked ? &table->parked : &tag->open) += (uint32_t)sign;
}

struct calls_entry *calls_table_add(struct calls_table *table, struct calls_tag *tag,
                                    kv_message_id id, struct calls_call call, uint64_t until_us)
{
    const size_t size = wire_call_bytes(&call.asked);
    struct calls_entry *entry = kv_alloc(sizeof *entry + size);
    *entry = (struct calls_entry){.id = id, .call = call, .until_us = until_us, .size = size};
    entry->call.asked =
        wire_call_copy(call.asked, &(struct kv_buffer){.data = entry->bytes, .capacity = size});
    TAILQ_INSERT_TAIL(&tag->entries, entry, link);
    count(table, tag, entry, 1);
    return entry;
}

uint32_t calls_table_oldest(const struct calls_tag *tag, const struct wire_plan *plan,
                            struct calls_entry **ret)
{
    uint32_t found = 0;
    bool are_lua = false;
    for (struct calls_entry *entry = TAILQ_FIRST(&tag->entries);
         found < plan->count && found < tag->open; entry = TAILQ_NEXT(entry, link)) {
        if (entry->parked) {
            continue;
        }
        const bool is_lua = wire_plan_programs_have(&plan->programs, entry->call.asked.procedure);
        if (found > 0 && is_lua != are_lua) {
            break;
        }
        are_lua = is_lua;
        ret[found++] = entry;
    }
    return found;
}

static void change(struct calls_table *table, struct calls_tag *tag, struct calls_entry *entry,
                   enum wire_verdict verdict, kv_slice text)
{
    count(table, tag, entry, -1);
    kv_buffer_clear(&entry->text);
    kv_buffer_append(&entry->text, text.data, text.size);
    entry->verdict = verdict;
    entry->parked = verdict == CALLS_PARKED;
    if (entry->parked || verdict == CALLS_PUT_OFF) {
        count(table, tag, entry, 1);
    } else {
        tag->revoked -= entry->revoked;
        TAILQ_REMOVE(&tag->entries, entry, link);
        TAILQ_INSERT_TAIL(&table->ended, entry, link);
    }
}

static void wake(struct calls_table *table, struct calls_tag *tag, kv_slice name, uint64_t most)
{
    for (struct calls_entry *entry = TAILQ_FIRST(&tag->entries);
         entry != NULL && most > 0 && table->parked > 0; entry = TAILQ_NEXT(entry, link)) {
        if (entry->parked && kv_slice_equal(kv_buffer_slice(&entry->text), name)) {
            change(table, tag, entry, CALLS_PUT_OFF, (kv_slice){0});
            kv_buffer_clear(&entry->woken_by);
            kv_buffer_append(&entry->woken_by, name.data, name.size);
            most--;
        }
    }
}

void calls_table_signal(struct calls_table *table, struct calls_tag *tag, kv_slice signals)
{
    for (struct wire_reader reader = wire_reader_of(signals); wire_reader_rest(&reader) > 0;) {
        const kv_slice name = wire_read_bytes(&reader, WIRE_NAME_BYTES_MAX);
        wake(table, tag, name, wire_read_uint(&reader, UINT32_MAX));
    }
}

void calls_table_apply(struct calls_table *table, struct calls_tag *tag, struct calls_entry *entry,
                       const struct calls_end *end)
{
    change(table, tag, entry, end->verdict, end->text);
    entry->receipt = end->receipt;
    calls_table_signal(table, tag, end->signals);
}

void calls_table_time_out(struct calls_table *table, struct calls_tag *tag, uint64_t time_us)
{
    for (struct calls_entry *entry = TAILQ_FIRST(&tag->entries), *next;
         entry != NULL && table->parked > 0; entry = next) {
        next = TAILQ_NEXT(entry, link);
        if (entry->parked && entry->until_us <= time_us) {
            change(table, tag, entry, WIRE_VERDICT_TIMED_OUT, (kv_slice){0});
        }
    }
}

static bool may_call(const struct wire_user *user, const struct calls_tag *tag,
                     const struct calls_entry *entry)
{
    const struct wire_call *call = &entry->call.asked;
    return user != NULL &&
           (user->role >= (call->is_read_only ? WIRE_USER_READER : WIRE_USER_WRITER) ||
            (call->caller.has_only_grant && wire_grants_cover(&user->grants, call->procedure))) &&
           wire_prefixes_reach(user->prefixes, user->prefix_count, calls_tag_name(tag));
}

void calls_table_revoke(struct calls_table *table, const struct wire_users *before,
                        const struct wire_users *now)
{
    for (struct calls_tag *tag = table->tags; tag != NULL; tag = tag->hh.next) {
        struct calls_entry *entry;
        TAILQ_FOREACH(entry, &tag->entries, link)
        {
            const uint32_t number = wire_user_of_session(entry->id.session);
            const struct wire_user *was = wire_users_at(before, number);
            const struct wire_user *is = wire_users_at(now, number);
            if (!entry->revoked && may_call(was, tag, entry) &&
                (!may_call(is, tag, entry) || is->since_us != was->since_us)) {
                entry->revoked = true;
                tag->revoked++;
            }
        }
    }
}

/* A later call gets its mark when the table of users changes. */
static bool predates_users(const struct calls_table *table, const struct calls_entry *entry)
{
    return entry->call.timestamp.clock.value < table->users_at.value;
}

/* A replica lacks the mark if it got the call after the change, from a log or a checkpoint. */
bool calls_table_is_revoked(const struct calls_table *table, const struct calls_entry *entry)
{
    if (entry->revoked || entry->until_us == 0 || !predates_users(table, entry)) {
        return entry->revoked;
    }
    const struct wire_user *user =
        wire_users_at(table->users, wire_user_of_session(entry->id.session));
    /* The user's present rights prove nothing: a session from before the first user only seems to
     * have one. */
    return user != NULL && entry->call.timestamp.clock.value < user->since_us;
}

bool calls_table_has_revoked(const struct calls_table *table, const struct calls_tag *tag)
{
    bool has = tag->revoked > 0;
    for (const struct calls_entry *entry = TAILQ_FIRST(&tag->entries);
         !has && entry != NULL && predates_users(table, entry); entry = TAILQ_NEXT(entry, link)) {
        has = calls_table_is_revoked(table, entry);
    }
    return has;
}

static void drop_tag(struct calls_table *table, struct calls_tag *tag)
{
    while (!TAILQ_EMPTY(&tag->entries)) {
        change(table, tag, TAILQ_FIRST(&tag->entries), WIRE_VERDICT_STALE, (kv_slice){0});
    }
    tag->closing.expected = tag->closing.batches = tag->closing.borrowing = 0;
    tag->closing.awaited = 0;
    calls_table_tidy(table, tag);
}

void calls_table_drop_bucket(struct calls_table *table, uint32_t bucket, kv_slice below)
{
    for (struct calls_tag *tag = table->tags, *next; tag != NULL; tag = next) {
        next = tag->hh.next;
        const kv_slice name = calls_tag_name(tag);
        if (wire_bucket_of(name) == bucket &&
            (below.size == 0 || kv_slice_compare(name, below) < 0)) {
            drop_tag(table, tag);
        }
    }
}

const struct calls_entry *calls_table_next_ended(struct calls_table *table)
{
    if (table->answered != NULL) {
        kv_buffer_close(&table->answered->text);
        kv_buffer_close(&table->answered->woken_by);
        kv_free(table->answered);
    }
    table->answered = TAILQ_FIRST(&table->ended);
    if (table->answered != NULL) {
        TAILQ_REMOVE(&table->ended, table->answered, link);
    }
    return table->answered;
}

void calls_table_clear(struct calls_table *table)
{
    while (table->tags != NULL) {
        drop_tag(table, table->tags);
    }
    while (calls_table_next_ended(table) != NULL) { /* nobody is told */
    }
    calls_marks_clear(&table->marks);
    KV_ASSERT(table->count == 0 && table->digest == 0);
}

/* ---- Bytes ---- */

static void save_entry(kv_slice tag, const struct calls_entry *entry, struct kv_buffer *ret)
{
    const struct wire_call *asked = &entry->call.asked;
    const kv_slice texts[] = {tag, asked->procedure, asked->argument, asked->names,
                              kv_buffer_slice(&entry->text)};
    kv_le_write_timestamp(ret, entry->id.session.registered);
    kv_le_write_u64(ret, entry->id.sequence);
    kv_le_write_u32(ret, entry->id.attempt);
    kv_le_write_timestamp(ret, entry->call.timestamp);
    kv_le_write_u64(ret, entry->until_us);
    kv_le_write_u8(ret, (entry->parked ? SAVED_PARKED : 0) |
                            (asked->receipt.size > 0 ? SAVED_RECEIPT : 0) |
                            (asked->is_read_only ? SAVED_READ_ONLY : 0) |
                            (asked->caller.name.size > 0 ? SAVED_CALLER : 0) |
                            (asked->caller.has_only_grant ? SAVED_ONLY_GRANT : 0) |
                            asked->finds * SAVED_FINDS);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        kv_le_write_u32(ret, (uint32_t)texts[i].size);
        kv_buffer_append(ret, texts[i].data, texts[i].size);
    }
    kv_buffer_append(ret, asked->receipt.data, asked->receipt.size);
    if (asked->caller.name.size > 0) {
        kv_le_write_u32(ret, (uint32_t)asked->caller.name.size);
        kv_buffer_append(ret, asked->caller.name.data, asked->caller.name.size);
    }
}

static int compare_tags(const void *left, const void *right)
{
    return kv_slice_compare(calls_tag_name(*(const void *const *)left),
                            calls_tag_name(*(const void *const *)right));
}

void calls_table_save(const struct calls_table *table, struct kv_buffer *ret)
{
    const void **sorted = kv_alloc((HASH_COUNT(table->tags) + 1) * sizeof *sorted);
    size_t tags = 0;
    for (const struct calls_tag *tag = table->tags; tag != NULL; tag = tag->hh.next) {
        sorted[tags++] = tag;
    }
    qsort(sorted, tags, sizeof *sorted, compare_tags);
    kv_le_write_u32(ret, table->count | (table->marks.by_tag != NULL ? SAVED_MARKS : 0));
    for (size_t i = 0; i < tags; i++) {
        const struct calls_tag *tag = sorted[i];
        const struct calls_entry *entry;
        TAILQ_FOREACH(entry, &tag->entries, link)
        {
            save_entry(calls_tag_name(tag), entry, ret);
        }
    }
    kv_free(sorted);
    if (table->marks.by_tag != NULL) {
        calls_marks_save(&table->marks, ret);
    }
}

static kv_slice load_text(struct kv_le_reader *reader, size_t most)
{
    const uint32_t size = kv_le_read_u32(reader);
    reader->failed = reader->failed || size > most;
    return kv_slice_of(kv_le_read_bytes(reader, size), size);
}

bool calls_table_load(struct calls_table *table, struct kv_le_reader *reader)
{
    const uint32_t head = kv_le_read_u32(reader);
    for (uint32_t left = head & ~SAVED_MARKS; left > 0; left--) {
        kv_message_id id = {.session = {kv_le_read_timestamp(reader)}};
        id.sequence = kv_le_read_u64(reader);
        id.attempt = kv_le_read_u32(reader);
        struct calls_call call = {.timestamp = kv_le_read_timestamp(reader)};
        const uint64_t until_us = kv_le_read_u64(reader);
        const uint8_t flags = kv_le_read_u8(reader);
        const kv_slice name = load_text(reader, WIRE_TAG_BYTES_MAX);
        call.asked.procedure = load_text(reader, WIRE_NAME_BYTES_MAX);
        call.asked.argument = load_text(reader, KV_VALUE_BYTES_MAX);
        call.asked.names = load_text(reader, KV_VALUE_BYTES_MAX);
        const kv_slice signal = load_text(reader, KV_VALUE_BYTES_MAX);
        call.asked.is_read_only = (flags & SAVED_READ_ONLY) != 0;
        call.asked.finds = flags / SAVED_FINDS;
        if ((flags & SAVED_RECEIPT) != 0) {
            call.asked.receipt =
                kv_slice_of(kv_le_read_bytes(reader, WIRE_RECEIPT_BYTES), WIRE_RECEIPT_BYTES);
        }
        if ((flags & SAVED_CALLER) != 0) {
            call.asked.caller = (struct wire_caller){load_text(reader, WIRE_USER_NAME_BYTES_MAX),
                                                     (flags & SAVED_ONLY_GRANT) != 0};
        }
        if (reader->failed || !wire_is_tag(name)) {
            return false;
        }
        struct calls_tag *tag = calls_table_tag(table, name);
        change(table, tag, calls_table_add(table, tag, id, call, until_us),
               (flags & SAVED_PARKED) != 0 ? CALLS_PARKED : CALLS_PUT_OFF, signal);
    }
    return (head & SAVED_MARKS) != 0 ? calls_marks_load(&table->marks, reader) : !reader->failed;
}
