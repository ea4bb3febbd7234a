/* SPDX-License-Identifier: Apache-2.0 */
/* txn: the names of guards and steps, and lists of them. */
#include "client/format/txn.h"

#include <string.h>
#include <ctype.h>

#include "client/format/parse.h"
#include "client/format/reserved.h"
#include "multicast/base/limits.h"

#define X(code, word, operands, synopsis, text)                                                    \
    {KV_##code, word, KVCTL_OPERANDS_##operands, synopsis, text},
static const struct kvctl_step_form guards[] = {KVCTL_GUARD_MAP(X)};
static const struct kvctl_step_form steps[] = {KVCTL_STEP_MAP(X)};
#undef X

_Static_assert(WIRE_RANGES_MAX <= 32, "`continued` has a bit for each range");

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
    return decoded && ret->size == KV_DIGEST_BYTES ? NULL : "a digest is 48 hex digits";
}

const char *format_step_ttl(const char *text, int64_t *ret_ms)
{
    uint64_t seconds = 0, ms = 0;
    if (format_number_parse(text, KVCTL_TTL_MS_MAX / 1000, &seconds)) {
        ms = 1000 * seconds;
    } else if (!format_ttl_parse(text, &ms)) {
        ms = 0;
    }
    *ret_ms = (int64_t)ms;
    return ms > 0
               ? NULL
               : "a TTL is whole seconds, or a duration such as 500ms or 5m; from 1 ms to 49 days";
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
        txn->steps[part] =
            kv_realloc(txn->steps[part], (count == 0 ? 1 : 2 * count) * sizeof *step);
    }
    txn->steps[part][txn->counts[part]++] = *step;
    return true;
}

bool format_txn_add(struct kvctl_txn *txn, enum kvctl_txn_part part, const kv_step *step)
{
    const uint32_t row = txn->counts[part];
    kv_step halves[2];
    if (step->code == KV_STEP_DELETE_RANGE && step->key.size == 0 && step->value.size == 0) {
        txn->deletes_all = true;
    }
    /* libkv refuses a range delete at any later place. */
    if (step->code != KV_STEP_DELETE_RANGE || row >= WIRE_RANGES_MAX) {
        return add_step(txn, part, step);
    }
    if (format_split_range_delete(step, halves) == 1) {
        return add_step(txn, part, &halves[0]);
    }
    txn->continued[part] |= UINT32_C(1) << row;
    return add_step(txn, part, &halves[0]) && add_step(txn, part, &halves[1]);
}

bool format_txn_is_continued(uint32_t continued, uint32_t row)
{
    return row < WIRE_RANGES_MAX && (continued & UINT32_C(1) << row) != 0;
}

bool format_txn_writes(const struct kvctl_txn *txn)
{
    for (unsigned part = KVCTL_TXN_THEN; part < KVCTL_TXN_PARTS; part++) {
        for (uint32_t i = 0; i < txn->counts[part]; i++) {
            if (txn->steps[part][i].code != KV_STEP_GET) {
                return true;
            }
        }
    }
    return false;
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
    }
    kv_buffer_close(&txn->bytes);
    memset(txn, 0, sizeof(*txn));
}
