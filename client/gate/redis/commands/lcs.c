/* SPDX-License-Identifier: Apache-2.0 */
/* lcs: the longest common subsequence of two strings, by the table of its lengths for all prefixes,
 * walked back from the end. */
#include "client/gate/redis/commands/call.h"

/* A table with so many cells takes some tens of milliseconds, in which no other client is served.
 * Its lengths fit into 16 bits. */
#define CELLS_MAX (16 * 1024 * 1024)

struct lcs {
    bool wants_length, wants_places, wants_sizes;
    int64_t size_min;
    kv_slice a, b;
    uint16_t *lengths;
};

static uint16_t *length_at(const struct lcs *lcs, size_t i, size_t j)
{
    return &lcs->lengths[i * (lcs->b.size + 1) + j];
}

static bool read_call(struct redis_call *call, struct lcs *ret)
{
    const struct redis_value *a = &redis_entry(call, 1)->value, *b = &redis_entry(call, 2)->value;
    *ret = (struct lcs){.a = a->bytes, .b = b->bytes};
    if (a->kind > REDIS_STRING || b->kind > REDIS_STRING) {
        redis_error(&call->reply, "ERR The specified keys must contain string values");
        return false;
    }
    for (uint32_t i = 3; i < call->count; i++) {
        if (redis_word_is(call, i, "len")) {
            ret->wants_length = true;
        } else if (redis_word_is(call, i, "idx")) {
            ret->wants_places = true;
        } else if (redis_word_is(call, i, "withmatchlen")) {
            ret->wants_sizes = true;
        } else if (!redis_word_is(call, i, "minmatchlen") || i + 1 == call->count) {
            redis_error(&call->reply, REDIS_SYNTAX);
            return false;
        } else if (!redis_integer_at(call, ++i, &ret->size_min)) {
            return false;
        }
    }
    if (ret->wants_length && ret->wants_places) {
        redis_error(&call->reply,
                    "ERR If you want both the length and indexes, please just use IDX.");
        return false;
    }
    if ((ret->a.size + 1) * (ret->b.size + 1) > CELLS_MAX) {
        redis_error(&call->reply,
                    "ERR String too long for LCS: the product of both lengths is at most %d",
                    CELLS_MAX);
        return false;
    }
    return true;
}

static void fill(struct lcs *lcs)
{
    lcs->lengths = kv_alloc_zero((lcs->a.size + 1) * (lcs->b.size + 1), sizeof *lcs->lengths);
    for (size_t i = 0; i < lcs->a.size; i++) {
        const uint16_t *above = length_at(lcs, i, 0);
        uint16_t *row = length_at(lcs, i + 1, 0);
        for (size_t j = 0; j < lcs->b.size; j++) {
            if (lcs->a.data[i] == lcs->b.data[j]) {
                row[j + 1] = (uint16_t)(above[j] + 1);
            } else {
                row[j + 1] = above[j + 1] > row[j] ? above[j + 1] : row[j];
            }
        }
    }
}

static void reply_place(struct redis_reply *reply, size_t at, int64_t size)
{
    redis_array(reply, 2);
    redis_integer(reply, (int64_t)at);
    redis_integer(reply, (int64_t)at + size - 1);
}

/* Write the subsequence, and its stretches from the last to the first; returns how many of
 * those. */
static size_t walk(const struct lcs *lcs, uint8_t *common, struct redis_reply *stretches)
{
    size_t i = lcs->a.size, j = lcs->b.size, count = 0;
    while (i > 0 && j > 0) {
        int64_t size = 0;
        for (; i > 0 && j > 0 && lcs->a.data[i - 1] == lcs->b.data[j - 1]; i--, j--, size++) {
            common[*length_at(lcs, i, j) - 1] = lcs->a.data[i - 1];
        }
        if (size == 0 && *length_at(lcs, i - 1, j) > *length_at(lcs, i, j - 1)) {
            i--;
        } else if (size == 0) {
            j--;
        } else if (size >= lcs->size_min && lcs->wants_places) {
            count++;
            redis_array(stretches, lcs->wants_sizes ? 3 : 2);
            reply_place(stretches, i, size);
            reply_place(stretches, j, size);
            if (lcs->wants_sizes) {
                redis_integer(stretches, size);
            }
        }
    }
    return count;
}

static void run_lcs(struct redis_call *call)
{
    struct redis_reply *reply = &call->reply, stretches = {0};
    struct lcs lcs;
    if (!read_call(call, &lcs)) {
        return;
    }
    fill(&lcs);
    const uint16_t length = *length_at(&lcs, lcs.a.size, lcs.b.size);
    uint8_t *common = kv_alloc(length + 1u);
    const size_t count = walk(&lcs, common, &stretches);
    if (lcs.wants_places) {
        redis_map(reply, 2);
        redis_text(reply, "matches");
        redis_array(reply, count);
        redis_elements(reply, &stretches);
        redis_text(reply, "len");
    }
    if (lcs.wants_places || lcs.wants_length) {
        redis_integer(reply, length);
    } else {
        redis_bulk(reply, kv_slice_of(common, length));
    }
    kv_free(common);
    kv_free(lcs.lengths);
}

const struct redis_command redis_lcs_commands[] = {
    {"lcs", -3, REDIS_KEYS_TWO, REDIS_WAY_READ, run_lcs, 0},
    {0},
};
