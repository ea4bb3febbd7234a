/* SPDX-License-Identifier: Apache-2.0 */
/* key_counts: see the header. */
#include "client/gate/redis/server/key_counts.h"

#include <string.h>
#include <sys/param.h>

#include "client/gate/access/gate.h"
#include "partition/command/range.h"

/* Keys of a database that are always counted, and the step of a longer walk. */
#define EXACT_KEYS_MAX INT64_C(10000)

struct counting {
    struct key_counts *key_counts;
    kv_status status;
    int64_t total; /* the number of keys in the store; a user with prefixes is not told */
    kv_cursor cursors[KEY_COUNTS_PARTS];
    bool large[KEY_COUNTS_PARTS]; /* the part has not been counted to its end */
    int64_t rest;                 /* the keys of the large parts */
};

void key_counts_skip_own_keys(kv_cursor *cursor)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    if (redis_is_own_key(gate_slice(cursor->op.from))) {
        kv_cursor_skip_to(cursor, gate_bytes(wire_range_of_prefix(REDIS_OWN_KEY(""), room).to));
    }
}

/* Reads pages of a part until *count is above `limit`. */
static void count_on(struct counting *counting, uint32_t part, int64_t limit, int64_t *count)
{
    kv_cursor *cursor = &counting->cursors[part];
    const kv_result *page = NULL;
    if (counting->status != KV_OK) {
        return;
    }
    while (*count <= limit && kv_cursor_next(cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            *count += part != 0 || !redis_is_own_key(gate_slice(kv_result_key(page, row)));
        }
        if (part == 0) {
            counting->total = kv_result_number(page);
            key_counts_skip_own_keys(cursor);
        }
    }
    counting->status = kv_cursor_finish(cursor);
}

/* Counts each part up to `limit`. Returns whether the total settles what is left. It may include
 * keys that have just expired, hence the margin. */
static bool count_all(struct counting *counting, int64_t limit)
{
    int64_t small_keys = 0;
    uint32_t large_parts = 0;
    for (uint32_t part = 0; part < KEY_COUNTS_PARTS; part++) {
        count_on(counting, part, limit, &counting->key_counts->counts[part]);
        counting->large[part] = counting->cursors[part].more;
        if (counting->large[part]) {
            large_parts++;
        } else {
            small_keys += counting->key_counts->counts[part];
            counting->key_counts->walks[part] = (struct key_counts_walk){0};
        }
    }
    counting->rest = counting->total - small_keys;
    return large_parts == 1 && counting->rest > 2 * EXACT_KEYS_MAX;
}

/* Takes the walk of a large part a step further, and makes its count a weight. */
static void weigh(struct counting *counting, uint32_t part)
{
    struct key_counts_walk *walk = &counting->key_counts->walks[part];
    kv_cursor *cursor = &counting->cursors[part];
    int64_t *count = &counting->key_counts->counts[part];
    walk->passed = MAX(walk->passed, *count);
    kv_cursor_skip_to(cursor, kv_bytes_of(walk->next, walk->next_size));
    count_on(counting, part, walk->passed + EXACT_KEYS_MAX, &walk->passed);
    if (!cursor->more) {
        *walk = (struct key_counts_walk){.whole = walk->passed};
    } else if (counting->status == KV_OK) {
        walk->next_size = cursor->op.from.size;
        memcpy(walk->next, cursor->op.from.data, walk->next_size);
    }
    *count = MAX(walk->whole, walk->passed);
}

/* The rest goes to the parts whose end no walk has seen, or without such parts to all large
 * ones. */
static void divide_rest(struct counting *counting)
{
    struct key_counts *key_counts = counting->key_counts;
    int64_t known = 0, open = 0;
    bool is_open[KEY_COUNTS_PARTS] = {0};
    for (uint32_t part = 0; part < KEY_COUNTS_PARTS; part++) {
        if (counting->large[part]) {
            is_open[part] = key_counts->counts[part] > key_counts->walks[part].whole;
            *(is_open[part] ? &open : &known) += key_counts->counts[part];
        }
    }
    const bool *takes = open > 0 ? is_open : counting->large;
    const int64_t keys = open > 0 ? counting->rest - known : counting->rest;
    const double weights = (double)(open > 0 ? open : known);
    for (uint32_t part = 0; part < KEY_COUNTS_PARTS; part++) {
        if (takes[part] && keys > EXACT_KEYS_MAX) {
            key_counts->counts[part] =
                (int64_t)((double)key_counts->counts[part] * (double)keys / weights);
        }
    }
}

kv_status key_counts_update(struct key_counts *key_counts, kv_reader *read, void *source)
{
    struct counting counting = {.key_counts = key_counts};
    for (uint32_t part = 0; part < KEY_COUNTS_PARTS; part++) {
        struct redis_name room;
        const kv_slice prefix = part < REDIS_DATABASES
                                    ? redis_stored_key(part, (kv_slice){0}, &room)
                                    : REDIS_OWN_KEY("");
        kv_cursor_init_prefix(&counting.cursors[part], read, source, KV_OP_KEYS,
                              gate_bytes(prefix));
        key_counts->counts[part] = 0;
    }
    /* The databases, under "D", are the first of the gateway's keys. */
    kv_cursor_skip_to(&counting.cursors[REDIS_DATABASES], gate_bytes(REDIS_OWN_KEY("E")));
    const bool settled = count_all(&counting, 0) || count_all(&counting, EXACT_KEYS_MAX);
    for (uint32_t part = 0; part < KEY_COUNTS_PARTS && !settled; part++) {
        if (counting.large[part]) {
            weigh(&counting, part);
        }
    }
    if (counting.status == KV_OK) {
        divide_rest(&counting);
    }
    return counting.status;
}
