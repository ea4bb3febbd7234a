/* SPDX-License-Identifier: Apache-2.0 */
/* bits: strings as arrays of bits. Bit 0 is the highest bit of the first byte, and bits beyond the
 * end of a string are 0. */
#include <stdckdint.h>
#include <string.h>
#include <sys/param.h>

#include "client/gate/redis/commands/call.h"
#include "multicast/base/assert.h"

#define BAD_OFFSET "ERR bit offset is not an integer or out of range"

/* A short request can name a large value any number of times, and BITOP holds the event loop. */
#define BITOP_BYTES_MAX (64 * 1024 * 1024)

static unsigned bit_at(kv_slice bytes, uint64_t at)
{
    return at / 8 < bytes.size ? ((unsigned)bytes.data[at / 8] >> (7 - at % 8)) & 1u : 0;
}

/* The `width` bits from `offset` on, as an unsigned number. */
static uint64_t load_bits(kv_slice bytes, uint64_t offset, uint32_t width)
{
    uint64_t bits = 0;
    for (uint64_t at = offset; at < offset + width; at++) {
        bits = bits << 1 | bit_at(bytes, at);
    }
    return bits;
}

/* The entry must have room for the bits. Writing the same bits again is no change. */
static void store_bits(struct redis_entry *entry, uint64_t offset, uint32_t width, uint64_t bits)
{
    KV_ASSERT(width >= 1 && width <= 64);
    KV_ASSERT(offset + width <= 8 * (uint64_t)entry->value.bytes.size);
    for (uint32_t i = 0; i < width; i++) {
        const uint64_t at = offset + i;
        if (bit_at(entry->value.bytes, at) != ((bits >> (width - 1 - i)) & 1)) {
            redis_value_grow(&entry->value, 0)[at / 8] ^= (uint8_t)(0x80u >> at % 8);
            entry->changed = true;
        }
    }
}

/* Make the entry a string of at least so many bits. False: the call has its error. */
static bool ensure_bits(struct redis_call *call, struct redis_entry *entry, uint64_t count)
{
    const uint64_t size = (count + 7) / 8;
    if (size > KV_VALUE_BYTES_MAX) {
        redis_error(&call->reply, REDIS_TOO_LONG);
        return false;
    }
    if (size > entry->value.bytes.size) {
        (void)redis_value_grow(&entry->value, size);
        entry->value.kind = REDIS_STRING;
        entry->changed = true;
    }
    return true;
}

/* Word i as an offset. If `width` is not 0, "#N" is the offset of field N of that width. */
static bool offset_at(struct redis_call *call, uint32_t i, uint32_t width, uint64_t *ret)
{
    const kv_slice word = call->words[i];
    const bool scaled = width > 0 && word.data[0] == '#';
    int64_t offset;
    if (!redis_integer_parse(kv_slice_of(word.data + scaled, word.size - scaled), &offset) ||
        offset < 0 || offset > UINT32_MAX / (scaled ? width : 1)) {
        redis_error(&call->reply, BAD_OFFSET);
        return false;
    }
    *ret = (uint64_t)offset * (scaled ? width : 1);
    return true;
}

/* GETBIT, and SETBIT with one word more. */
static void run_bit(struct redis_call *call)
{
    const bool sets = call->count == 4, one = redis_word_is(call, 3, "1");
    uint64_t offset = 0;
    if (!offset_at(call, 2, /* width */ 0, &offset)) {
        return;
    }
    if (sets && !one && !redis_word_is(call, 3, "0")) {
        redis_error(&call->reply, "ERR bit is not an integer or out of range");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry == NULL || (sets && !ensure_bits(call, entry, offset + 1))) {
        return;
    }
    redis_integer(&call->reply, bit_at(entry->value.bytes, offset));
    if (sets) {
        store_bits(entry, offset, 1, one);
    }
}

/* ---- BITCOUNT and BITPOS ---- */

/* A range as it was given: both ends are included, and count from the end of the string if
 * negative. */
struct range {
    int64_t first, last;
    int64_t unit; /* in bits */
};

/* The optional words "first last BYTE|BIT", from word i on. */
static bool range_at(struct redis_call *call, uint32_t i, struct range *ret)
{
    const bool in_bits = redis_word_is(call, i + 2, "bit");
    *ret = (struct range){.first = 0, .last = -1, .unit = in_bits ? 1 : 8};
    if (call->count > i + 3) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    if ((call->count > i && !redis_integer_at(call, i, &ret->first)) ||
        (call->count > i + 1 && !redis_integer_at(call, i + 1, &ret->last))) {
        return false;
    }
    if (call->count >= i + 3 && !in_bits && !redis_word_is(call, i + 2, "byte")) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    return true;
}

/* The bits that a range selects. As in GETRANGE, an end before the beginning of the string is its
 * first unit. */
static struct redis_span span_of(struct range range, kv_slice bytes)
{
    const int64_t size = (int64_t)bytes.size * 8 / range.unit;
    const struct redis_span span =
        redis_span_of(range.first, range.last < -size ? 0 : range.last, (size_t)size);
    return (struct redis_span){span.at * (size_t)range.unit, span.count * (size_t)range.unit};
}

static void run_bitcount(struct redis_call *call)
{
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    struct range range;
    int64_t count = 0;
    if (entry == NULL) {
        return;
    }
    if (!redis_entry_exists(entry)) {
        redis_integer(&call->reply, 0);
        return;
    }
    if (call->count == 3) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return;
    }
    if (!range_at(call, 2, &range)) {
        return;
    }
    const kv_slice bytes = entry->value.bytes;
    const struct redis_span span = span_of(range, bytes);
    const bool reversed = range.first < 0 && range.first > range.last;
    for (size_t at = span.at, end = span.at + span.count; at < end && !reversed;) {
        const bool whole = at % 8 == 0 && at + 8 <= end;
        count += __builtin_popcount(whole ? bytes.data[at / 8] : bit_at(bytes, at));
        at += whole ? 8 : 1;
    }
    redis_integer(&call->reply, count);
}

static void run_bitpos(struct redis_call *call)
{
    struct range range;
    int64_t bit;
    if (!redis_integer_at(call, 2, &bit)) {
        return;
    }
    if (bit != 0 && bit != 1) {
        redis_error(&call->reply, "ERR The bit argument must be 1 or 0.");
        return;
    }
    const struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry != NULL && !redis_entry_exists(entry)) {
        redis_integer(&call->reply, bit == 1 ? -1 : 0);
        return;
    }
    if (entry == NULL || !range_at(call, 3, &range)) {
        return;
    }
    const kv_slice bytes = entry->value.bytes;
    const struct redis_span span = span_of(range, bytes);
    const size_t end = span.at + span.count;
    const uint8_t without = bit == 1 ? 0 : UINT8_MAX;
    size_t at = span.at;
    while (at < end && bit_at(bytes, at) != bit) {
        at += at % 8 == 0 && bytes.data[at / 8] == without ? 8 : 1;
    }
    /* Without a given end, the first 0 may be the one after the string. */
    const bool found = at < end || (bit == 0 && call->count < 5 && span.count > 0);
    redis_integer(&call->reply, found ? (int64_t)at : -1);
}

/* ---- BITOP ---- */

enum logic { AND, OR, XOR, NOT, LOGICS };

static uint8_t combine(enum logic logic, uint8_t left, uint8_t right)
{
    switch (logic) {
    case AND:
        return left & right;
    case OR:
        return left | right;
    case XOR:
    case NOT: /* The left operand is all ones. */
    case LOGICS:
        break;
    }
    return left ^ right;
}

static void run_bitop(struct redis_call *call)
{
    static const char *const names[LOGICS] = {"and", "or", "xor", "not"};
    enum logic logic = AND;
    size_t size = 0, total = 0;
    while (logic < LOGICS && !redis_word_is(call, 1, names[logic])) {
        logic++;
    }
    if (logic == LOGICS || (logic == NOT && call->count != 4)) {
        redis_error(&call->reply, logic == NOT
                                      ? "ERR BITOP NOT must be called with a single source key."
                                      : REDIS_SYNTAX);
        return;
    }
    for (uint32_t i = 3; i < call->count; i++) {
        const struct redis_entry *source = redis_typed(call, i, REDIS_STRING);
        if (source == NULL) {
            return;
        }
        size = MAX(size, source->value.bytes.size);
        total += source->value.bytes.size;
    }
    if (total > BITOP_BYTES_MAX) {
        redis_error(&call->reply, "ERR the sources of BITOP exceed their limit of 64 MiB");
        return;
    }
    struct redis_entry *target = redis_entry(call, 2);
    redis_integer(&call->reply, (int64_t)size);
    if (size == 0) {
        redis_entry_remove(target);
        return;
    }
    uint8_t *result = redis_pager_resize(&call->view->pager, NULL, size);
    size_t shortest = size;
    memset(result, logic == AND || logic == NOT ? UINT8_MAX : 0, size);
    for (uint32_t i = 3; i < call->count; i++) {
        const kv_slice bytes = redis_entry(call, i)->value.bytes;
        shortest = MIN(shortest, bytes.size);
        for (size_t at = 0; at < bytes.size; at++) {
            result[at] = combine(logic, result[at], bytes.data[at]);
        }
    }
    if (logic == AND) {
        memset(result + shortest, 0, size - shortest);
    }
    redis_entry_set(target, kv_slice_of(result, size));
    redis_entry_persist(target);
}

/* ---- BITFIELD ---- */

enum overflow { WRAP, SATURATE, FAIL };

/* One subcommand. */
struct field {
    enum { GET, SET, INCRBY, OVERFLOW } action;
    enum overflow overflow; /* as the last OVERFLOW has set it */
    bool is_signed;
    uint32_t width;
    uint64_t offset;
    int64_t operand;
};

static bool type_at(struct redis_call *call, uint32_t i, struct field *field)
{
    const kv_slice word = call->words[i];
    int64_t width = 0;
    field->is_signed = word.data[0] == 'i';
    if ((!field->is_signed && word.data[0] != 'u') ||
        !redis_integer_parse(kv_slice_of(word.data + 1, word.size - 1), &width) || width < 1 ||
        width > (field->is_signed ? 64 : 63)) {
        redis_error(&call->reply, "ERR Invalid bitfield type. Use something like i16 u8. "
                                  "Note that u64 is not supported but i64 is.");
        return false;
    }
    field->width = (uint32_t)width;
    return true;
}

static bool overflow_at(struct redis_call *call, uint32_t i, enum overflow *ret)
{
    if (redis_word_is(call, i, "sat")) {
        *ret = SATURATE;
    } else if (redis_word_is(call, i, "fail")) {
        *ret = FAIL;
    } else if (redis_word_is(call, i, "wrap")) {
        *ret = WRAP;
    } else {
        redis_error(&call->reply, "ERR Invalid OVERFLOW type specified");
        return false;
    }
    return true;
}

/* Read the subcommand at word *next into the previous one, and move past it. */
static bool take_field(struct redis_call *call, uint32_t *next, struct field *field)
{
    static const struct {
        const char *name;
        uint32_t words;
    } forms[] = {[GET] = {"get", 3},
                 [SET] = {"set", 4},
                 [INCRBY] = {"incrby", 4},
                 [OVERFLOW] = {"overflow", 2}};
    const uint32_t i = *next;
    field->action = GET;
    while (field->action < OVERFLOW && !redis_word_is(call, i, forms[field->action].name)) {
        field->action++;
    }
    *next += forms[field->action].words;
    if (!redis_word_is(call, i, forms[field->action].name) || *next > call->count) {
        redis_error(&call->reply, REDIS_SYNTAX);
        return false;
    }
    if (field->action == OVERFLOW) {
        return overflow_at(call, i + 1, &field->overflow);
    }
    return type_at(call, i + 1, field) && offset_at(call, i + 2, field->width, &field->offset) &&
           (field->action == GET || redis_integer_at(call, i + 3, &field->operand));
}

static int64_t highest_of(const struct field *field)
{
    return (int64_t)((UINT64_C(1) << (field->width - field->is_signed)) - 1);
}

/* The number that the lowest bits are in the field's type. */
static int64_t wrapped(const struct field *field, uint64_t bits)
{
    const uint64_t highest = (uint64_t)highest_of(field);
    const bool negative = field->is_signed && (bits & (highest + 1)) != 0;
    return (int64_t)(negative ? bits | ~highest : bits & highest);
}

static void run_field(struct redis_call *call, struct redis_entry *entry, const struct field *field)
{
    const int64_t old = wrapped(field, load_bits(entry->value.bytes, field->offset, field->width));
    const int64_t highest = highest_of(field), lowest = field->is_signed ? -highest - 1 : 0;
    int64_t sum;
    if (field->action == GET) {
        redis_integer(&call->reply, old);
        return;
    }
    const bool overflows = ckd_add(&sum, field->action == SET ? 0 : old, field->operand) ||
                           sum < lowest || sum > highest;
    /* Redis takes a negative number in an unsigned SET for a large one. */
    const bool upwards = field->operand > 0 || (field->action == SET && !field->is_signed);
    if (overflows && field->overflow == FAIL) {
        redis_null(&call->reply);
        return;
    }
    const int64_t limit = upwards ? highest : lowest;
    const int64_t value =
        overflows && field->overflow == SATURATE ? limit : wrapped(field, (uint64_t)sum);
    store_bits(entry, field->offset, field->width, (uint64_t)value);
    redis_integer(&call->reply, field->action == SET ? old : value);
}

/* All subcommands are checked before the first one runs. */
static void run_bitfield(struct redis_call *call)
{
    struct field field = {0};
    uint64_t written_end = 0;
    size_t count = 0;
    for (uint32_t next = 2; next < call->count;) {
        if (!take_field(call, &next, &field)) {
            return;
        }
        if (field.action != OVERFLOW) {
            count++;
        }
        if (field.action == SET || field.action == INCRBY) {
            written_end = MAX(written_end, field.offset + field.width);
        }
    }
    if (written_end > 0 && !redis_command_writes(call->command)) {
        redis_error(&call->reply, "ERR BITFIELD_RO only supports the GET subcommand");
        return;
    }
    struct redis_entry *entry = redis_typed(call, 1, REDIS_STRING);
    if (entry == NULL || !ensure_bits(call, entry, written_end)) {
        return;
    }
    redis_array(&call->reply, count);
    field.overflow = WRAP;
    for (uint32_t next = 2; next < call->count && take_field(call, &next, &field);) {
        if (field.action != OVERFLOW) {
            run_field(call, entry, &field);
        }
    }
}

const struct redis_command redis_bit_commands[] = {
    {"getbit", 3, REDIS_KEYS_ONE, REDIS_WAY_READ, run_bit, 0},
    {"setbit", 4, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_bit, 0},
    {"bitcount", -2, REDIS_KEYS_ONE, REDIS_WAY_READ, run_bitcount, 0},
    {"bitpos", -3, REDIS_KEYS_ONE, REDIS_WAY_READ, run_bitpos, 0},
    {"bitop", -4, REDIS_KEYS_BUT_FIRST, REDIS_WAY_CHANGE, run_bitop, 0},
    {"bitfield", -2, REDIS_KEYS_ONE, REDIS_WAY_CHANGE, run_bitfield, 0},
    {"bitfield_ro", -2, REDIS_KEYS_ONE, REDIS_WAY_READ, run_bitfield, 0},
    {0},
};
