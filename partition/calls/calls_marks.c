/* SPDX-License-Identifier: Apache-2.0 */
/* calls_marks: see the header. Saved as u32 marks, and for each:
 *
 *     u16 size, tag   u64 version   u64 the clock of its last use   u64 time in ms */
#include "partition/calls/calls_marks.h"

#include <sys/param.h>

#include "multicast/base/hash_table.h"
#include "partition/engine/engine.h"

/* One step forgets at most this many marks. */
#define FORGOTTEN_MAX 4096

struct calls_mark {
    struct calls_use latest; /* `at` is the last use of its version */
    TAILQ_ENTRY(calls_mark) link;
    UT_hash_handle hh;
    uint8_t tag[];
};

void calls_marks_init(struct calls_marks *marks)
{
    marks->by_tag = NULL;
    TAILQ_INIT(&marks->by_recency);
}

static void drop(struct calls_marks *marks, struct calls_mark *mark)
{
    KV_ASSERT(marks->by_tag != NULL);
    TAILQ_REMOVE(&marks->by_recency, mark, link);
    HASH_DEL(marks->by_tag, mark);
    kv_free(mark);
}

void calls_marks_clear(struct calls_marks *marks)
{
    while (marks->by_tag != NULL) {
        drop(marks, marks->by_tag);
    }
}

static struct calls_mark *find(const struct calls_marks *marks, kv_slice tag)
{
    struct calls_mark *mark = NULL;
    HASH_FIND(hh, marks->by_tag, tag.data, tag.size, mark);
    return mark;
}

/* A replica that still has an old version must decide as one that has forgotten it. */
static uint64_t version_at(const struct calls_mark *mark, kv_clock at)
{
    return mark->latest.at.value + CALLS_MARK_US < at.value ? 0 : mark->latest.version;
}

void calls_marks_raise(struct calls_marks *marks, kv_slice tag, struct calls_use use)
{
    struct calls_mark *mark = find(marks, tag);
    if (mark == NULL) {
        mark = kv_alloc_zero(1, sizeof *mark + tag.size);
        memcpy(mark->tag, tag.data, tag.size);
        HASH_ADD_KEYPTR(hh, marks->by_tag, mark->tag, tag.size, mark);
    } else {
        TAILQ_REMOVE(&marks->by_recency, mark, link);
    }
    TAILQ_INSERT_TAIL(&marks->by_recency, mark, link);
    const struct calls_use before = {use.at, version_at(mark, use.at), mark->latest.time_ms};
    mark->latest.time_ms = MAX(mark->latest.time_ms, use.time_ms);
    if (use.version != 0 && use.version >= version_at(mark, use.at)) {
        mark->latest.version = use.version;
        mark->latest.at = use.at;
    }
    /* [FR3] The time never goes back, and nor does a version that still counts. */
    KV_ASSERT(mark->latest.time_ms >= before.time_ms);
    KV_ASSERT(mark->latest.version >= before.version);
}

bool calls_marks_outdate(const struct calls_marks *marks, kv_slice tag, struct calls_use use)
{
    const struct calls_mark *mark = find(marks, tag);
    return mark != NULL && (use.version < version_at(mark, use.at) ||
                            (use.time_ms != 0 && use.time_ms < mark->latest.time_ms));
}

void calls_marks_forget(struct calls_marks *marks, const struct engine *engine)
{
    const uint64_t cursor_us = engine_cursor(engine).clock.value;
    for (uint32_t left = MIN(HASH_COUNT(marks->by_tag), FORGOTTEN_MAX); left > 0; left--) {
        struct calls_mark *mark = TAILQ_FIRST(&marks->by_recency);
        if (MAX(mark->latest.at.value, mark->latest.time_ms * 1000) + CALLS_MARK_US >= cursor_us) {
            return;
        }
        if (engine_tag_has_batches(engine, kv_slice_of(mark->tag, mark->hh.keylen))) {
            TAILQ_REMOVE(&marks->by_recency, mark, link);
            TAILQ_INSERT_TAIL(&marks->by_recency, mark, link);
        } else {
            drop(marks, mark);
        }
    }
}

void calls_marks_save(const struct calls_marks *marks, struct kv_buffer *ret)
{
    const struct calls_mark *mark;
    kv_le_write_u32(ret, HASH_COUNT(marks->by_tag));
    TAILQ_FOREACH(mark, &marks->by_recency, link)
    {
        kv_le_write_u16(ret, (uint16_t)mark->hh.keylen);
        kv_buffer_append(ret, mark->tag, mark->hh.keylen);
        kv_le_write_u64(ret, mark->latest.version);
        kv_le_write_u64(ret, mark->latest.at.value);
        kv_le_write_u64(ret, mark->latest.time_ms);
    }
}

bool calls_marks_load(struct calls_marks *marks, struct kv_le_reader *reader)
{
    for (uint32_t left = kv_le_read_u32(reader); left > 0; left--) {
        const uint16_t size = kv_le_read_u16(reader);
        const kv_slice tag = kv_slice_of(kv_le_read_bytes(reader, size), size);
        struct calls_use use = {.version = kv_le_read_u64(reader)};
        use.at.value = kv_le_read_u64(reader);
        use.time_ms = kv_le_read_u64(reader);
        if (reader->failed || !wire_is_tag(tag)) {
            return false;
        }
        calls_marks_raise(marks, tag, use);
    }
    return !reader->failed;
}
