/* SPDX-License-Identifier: Apache-2.0 */
/* txn: the names of guards and steps, and lists of them. */
#include "client/format/txn.h"

#include <string.h>
#include <ctype.h>

#include "client/format/parse.h"
#include "client/format/reserved.h"
#include "multicast/base/assert.h"
#include "multicast/base/limits.h"

#define X(code, word, operands, synopsis, text)                                                    \
    {KV_##code, word, KVCTL_OPERANDS_##operands, synopsis, text},
static const struct kvctl_step_form guards[] = {KVCTL_GUARD_MAP(X)};
static const struct kvctl_step_form steps[] = {KVCTL_STEP_MAP(X)};
#undef X

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static bool is_word(const char *word, const char *name)
{
    for (; *name != '\0'; word++, name++) {
        if (tolower((unsigned char)*word) != *name && !(*word == '_' && *name == '-')) {
            return false;
        }
    }
    return *word == '\0';
}

bool format_is_delete_all(const char *word)
{
    return is_word(word, "delete-all");
}

bool format_step_lacks_bounds(const kv_step *step)
{
    return step->code == KV_STEP_DELETE_RANGE && step->key.size == 0 && step->value.size == 0;
}

const struct kvctl_step_form *format_step_find(bool guard, const char *word)
{
    const struct kvctl_step_form *forms = guard ? guards : steps;
    for (size_t i = 0; i < (guard ? COUNT(guards) : COUNT(steps)); i++) {
        if (is_word(word, forms[i].word)) {
            return &forms[i];
        }
    }
    return NULL;
}

const struct kvctl_step_form *format_step_form_of(kv_step_code code)
{
    for (size_t i = 0; i < COUNT(guards); i++) {
        if (guards[i].code == code) {
            return &guards[i];
        }
    }
    for (size_t i = 0; i < COUNT(steps); i++) {
        if (steps[i].code == code) {
            return &steps[i];
        }
    }
    return NULL;
}

uint32_t format_operand_count(enum kvctl_operands operands)
{
    return operands == KVCTL_OPERANDS_NONE                                                     ? 0
           : operands == KVCTL_OPERANDS_TWO_VALUES || operands == KVCTL_OPERANDS_TO_AND_DIGEST ? 2
                                                                                               : 1;
}

const char *format_step_hex(enum kvctl_operands operands, kv_bytes text, struct kv_buffer *bytes,
                            kv_bytes *ret)
{
    const char *digits = text.data, *why = "";
    const size_t before = bytes->size;
    if (text.size >= 2 && digits[0] == '"' && digits[text.size - 1] == '"') { /* an ETag */
        text = kv_bytes_of(digits + 1, text.size - 2);
    }
    const bool decoded = format_decode(KVCTL_ENCODING_HEX, text, bytes, &why);
    *ret = kv_bytes_of(bytes->data + before, bytes->size - before);
    if (operands == KVCTL_OPERANDS_VERSION) {
        return decoded && (ret->size == 0 || ret->size == KV_VERSION_BYTES)
                   ? NULL
                   : "a version is 20 hex digits, or empty for a key that does not exist";
    }
    return decoded && (ret->size == KV_DIGEST_BYTES || ret->size == KVCTL_DIVIDED_DIGEST_BYTES)
               ? NULL
               : "a digest is 48 hex digits, or the 98 that a listing has given";
}

static bool add_step(struct kvctl_txn *txn, enum kvctl_txn_part part, const kv_step *step)
{
    const uint32_t all =
        txn->counts[KVCTL_TXN_GUARDS] + txn->counts[KVCTL_TXN_THEN] + txn->counts[KVCTL_TXN_ELSE];
    if (all == KV_TXN_STEPS_MAX) {
        return false;
    }
    const size_t count = txn->counts[part];
    if ((count & (count - 1)) == 0) { /* the capacity is the next power of two */
        const size_t capacity = count == 0 ? 1 : 2 * count;
        txn->steps[part] = kv_realloc(txn->steps[part], capacity * sizeof *step);
        txn->continued[part] = kv_realloc(txn->continued[part], capacity * sizeof(bool));
    }
    txn->continued[part][count] = false;
    txn->steps[part][txn->counts[part]++] = *step;
    return true;
}

static bool add_second_half(struct kvctl_txn *txn, enum kvctl_txn_part part, const kv_step *step)
{
    KV_ASSERT(txn->counts[part] > 0);
    if (!add_step(txn, part, step)) {
        return false;
    }
    txn->continued[part][txn->counts[part] - 2] = true;
    return true;
}

/* A guard for each side of the hidden keys. */
static bool add_divided(struct kvctl_txn *txn, const kv_step *guard)
{
    const uint8_t *digests = guard->expect.data;
    const struct wire_range range = {format_slice(guard->key), format_slice(guard->value)};
    const struct wire_range hidden =
        format_hidden_range(digests[KVCTL_DIVIDED_DIGEST_BYTES - 1] != 0);
    const struct wire_range sides[] = {format_below(hidden, range), format_above(hidden, range)};
    bool added = true;
    for (size_t i = 0; i < COUNT(sides) && added; i++) {
        /* An empty side is guarded too, so that a digest of another range does not hold. */
        const struct wire_range side = wire_range_is_empty(sides[i])
                                           ? (struct wire_range){hidden.from, hidden.from}
                                           : sides[i];
        kv_step half = kv_step_of(KV_GUARD_RANGE, format_bytes(side.from), format_bytes(side.to));
        half.expect = kv_bytes_of(digests + i * KV_DIGEST_BYTES, KV_DIGEST_BYTES);
        added = add_step(txn, KVCTL_TXN_GUARDS, &half);
    }
    return added;
}

bool format_txn_add(struct kvctl_txn *txn, enum kvctl_txn_part part, const kv_step *step)
{
    if (step->code == KV_GUARD_RANGE && step->expect.size == KVCTL_DIVIDED_DIGEST_BYTES) {
        return add_divided(txn, step);
    }
    const uint32_t row = txn->counts[part];
    kv_step halves[2];
    /* libkv refuses a range delete at any later place. */
    if (step->code != KV_STEP_DELETE_RANGE || row >= WIRE_RANGES_MAX) {
        return add_step(txn, part, step);
    }
    if (format_split_range_delete(step, halves) == 1) {
        return add_step(txn, part, &halves[0]);
    }
    return add_step(txn, part, &halves[0]) && add_second_half(txn, part, &halves[1]);
}

bool format_step_takes_lifetime(kv_step_code code)
{
    return code == KV_STEP_PUT || code == KV_STEP_PUT_IF_ABSENT || code == KV_STEP_CAS ||
           code == KV_STEP_INCR || code == KV_STEP_APPEND;
}

bool format_txn_add_lifetime(struct kvctl_txn *txn, enum kvctl_txn_part part,
                             struct format_lifetime lifetime)
{
    if (lifetime.ttl_ms == 0 && lifetime.lease.clock == 0) {
        return true;
    }
    const kv_step *last = &txn->steps[part][txn->counts[part] - 1];
    KV_ASSERT(format_step_takes_lifetime(last->code));
    const kv_step half = lifetime.ttl_ms != 0
                             ? kv_step_number(KV_STEP_LAST, last->key, lifetime.ttl_ms)
                             : kv_step_lease(last->key, lifetime.lease);
    return add_second_half(txn, part, &half);
}

bool format_txn_is_continued(const struct kvctl_txn *txn, enum kvctl_txn_part part, uint32_t row)
{
    return row < txn->counts[part] && txn->continued[part][row];
}

bool format_txn_writes(const struct kvctl_txn *txn)
{
    for (unsigned part = KVCTL_TXN_THEN; part < KVCTL_TXN_PARTS; part++) {
        for (uint32_t i = 0; i < txn->counts[part]; i++) {
            if (txn->steps[part][i].code != KV_STEP_GET &&
                txn->steps[part][i].code != KV_STEP_STAT) {
                return true;
            }
        }
    }
    return false;
}

const kv_step *format_failed_step(const struct kvctl_txn *txn, int64_t number,
                                  enum kvctl_txn_part *ret_part, uint32_t *ret_index)
{
    if (number >= 0) {
        return NULL;
    }
    const uint64_t named = (uint64_t)(-1 - number);
    const enum kvctl_txn_part part = named % 2 == 0 ? KVCTL_TXN_THEN : KVCTL_TXN_ELSE;
    uint32_t ranges = 0; /* The nodes do not count them among the steps. */
    while (ranges < txn->counts[part] && txn->steps[part][ranges].code == KV_STEP_DELETE_RANGE) {
        ranges++;
    }
    if (ranges + named / 2 >= txn->counts[part]) {
        return NULL;
    }
    uint32_t at = ranges + (uint32_t)(named / 2);
    at -= at > 0 && txn->continued[part][at - 1];
    *ret_part = part;
    *ret_index = at;
    for (uint32_t i = 0; i < at; i++) {
        *ret_index -= txn->continued[part][i];
    }
    return &txn->steps[part][at];
}

void format_txn_fill(const struct kvctl_txn *txn, kv_op *op)
{
    op->code = KV_OP_TXN;
    op->guards = txn->steps[KVCTL_TXN_GUARDS];
    op->guard_count = txn->counts[KVCTL_TXN_GUARDS];
    op->steps = txn->steps[KVCTL_TXN_THEN];
    op->step_count = txn->counts[KVCTL_TXN_THEN];
    op->otherwise = txn->steps[KVCTL_TXN_ELSE];
    op->otherwise_count = txn->counts[KVCTL_TXN_ELSE];
}

void format_txn_close(struct kvctl_txn *txn)
{
    for (unsigned part = 0; part < KVCTL_TXN_PARTS; part++) {
        kv_free(txn->steps[part]);
        kv_free(txn->continued[part]);
    }
    kv_buffer_close(&txn->bytes);
    memset(txn, 0, sizeof(*txn));
}
