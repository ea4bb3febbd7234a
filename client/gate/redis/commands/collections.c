/* SPDX-License-Identifier: Apache-2.0 */
/* collections: what hashes, sets, sorted sets and lists do alike. */
#include <errno.h>
#include <stdlib.h>

#include "client/gate/redis/commands/call.h"
#include "client/gate/redis/commands/pattern.h"

static struct redis_entry *collection_of(struct redis_call *call)
{
    return redis_typed(call, 1, (enum redis_kind)call->command->variant);
}

void redis_run_count(struct redis_call *call)
{
    const struct redis_entry *entry = collection_of(call);
    if (entry != NULL) {
        redis_integer(&call->reply, (int64_t)entry->value.count);
    }
}

void redis_run_has(struct redis_call *call)
{
    const struct redis_entry *entry = collection_of(call);
    if (entry != NULL) {
        redis_integer(&call->reply, redis_item_find(&entry->value, call->words[2]) != NULL);
    }
}

void redis_run_remove(struct redis_call *call)
{
    struct redis_entry *entry = collection_of(call);
    int64_t removed = 0;
    if (entry == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->count; i++) {
        const struct redis_item *item = redis_item_find(&entry->value, call->words[i]);
        if (item != NULL) {
            redis_items_remove(&entry->value, (size_t)(item - entry->value.items), 1);
            redis_entry_changed(entry, entry->value.kind);
            removed++;
        }
    }
    redis_integer(&call->reply, removed);
}

bool redis_scan_at(struct redis_call *call, uint32_t i, struct redis_scan *ret)
{
    const bool of_keys = i == 1;
    char *end;
    errno = 0;
    *ret = (struct redis_scan){.cursor = strtoull(redis_word(call, i), &end, 10),
                               .count = 1,
                               .pattern = kv_slice_of_text("*")};
    if (*end != '\0' || errno != 0) {
        return redis_error(&call->reply, "ERR invalid cursor");
    }
    for (i++; i + 1 < call->count; i += 2) {
        if (redis_word_is(call, i, "match")) {
            ret->pattern = call->words[i + 1];
        } else if (of_keys && redis_word_is(call, i, "type")) {
            ret->type = redis_word(call, i + 1);
        } else if (!redis_word_is(call, i, "count")) {
            break;
        } else if (!redis_integer_at(call, i + 1, &ret->count)) {
            return false;
        }
    }
    if (ret->pattern.size > REDIS_PATTERN_BYTES_MAX) {
        return redis_error(&call->reply, "ERR a pattern can have at most %d bytes",
                           REDIS_PATTERN_BYTES_MAX);
    }
    return (i == call->count && ret->count >= 1) || redis_error(&call->reply, REDIS_SYNTAX);
}

/* All at once, as Redis does with small ones. */
void redis_run_scan(struct redis_call *call)
{
    struct redis_scan scan;
    struct redis_reply found = {0};
    size_t count = 0;
    const struct redis_entry *entry = redis_scan_at(call, 2, &scan) ? collection_of(call) : NULL;
    if (entry == NULL) {
        return;
    }
    for (size_t i = 0; i < entry->value.count; i++) {
        const struct redis_item *item = &entry->value.items[i];
        if (!redis_pattern_matches(scan.pattern, item->name)) {
            continue;
        }
        redis_bulk(&found, item->name);
        if (entry->value.kind == REDIS_HASH) {
            redis_bulk(&found, item->value);
        } else if (entry->value.kind == REDIS_SORTED) {
            redis_double(&found, item->score);
        }
        count += entry->value.kind == REDIS_SET ? 1 : 2;
    }
    redis_array(&call->reply, 2);
    redis_text(&call->reply, "0");
    redis_array(&call->reply, count);
    redis_elements(&call->reply, &found);
}

bool redis_pop_count(struct redis_call *call, size_t *ret)
{
    int64_t count = 1;
    if (call->count > 3) {
        return redis_wrong_arity(call);
    }
    if (call->count == 3 && (!redis_integer_parse(call->words[2], &count) || count < 0)) {
        return redis_error(&call->reply, "ERR value is out of range, must be positive");
    }
    *ret = (size_t)count;
    return true;
}

struct redis_span redis_span_of(int64_t first, int64_t last, size_t size)
{
    const int64_t count = (int64_t)size;
    first = first >= 0 ? first : first + count < 0 ? 0 : first + count;
    last = last < 0 ? last + count : last >= count ? count - 1 : last;
    return first > last ? (struct redis_span){0}
                        : (struct redis_span){(size_t)first, (size_t)(last - first + 1)};
}
