/* SPDX-License-Identifier: Apache-2.0 */
/* operation_txn: a transaction as JSON.
 *
 *   {"op": "txn", "guards": [["eq", "a", "1"], ...], "ops": [["incr", "b", -5], ...], "else": [...]}
 *
 * Each guard or step is [word, key, operand...]; the words are those of the text form. A step that
 * sets its key may end with {"ttl": ...}, {"ttl_ms": ...} or {"lease": ...}. */
#include <string.h>

#include "client/format/operation_internal.h"
#include "multicast/base/limits.h"

/* The field and place of a step, for messages: "ops"[3]. */
struct step_place {
    const char *field;
    size_t index;
};

static bool value_of(struct kvctl_operation *operation, struct step_place place, const json_t *json,
                     kv_bytes *ret)
{
    return operation_bytes(operation, place.field, json, ret) ||
           REFUSE(operation, "\"%s\"[%zu]: keys and values must be strings or {\"hex\":\"...\"}",
                  place.field, place.index);
}

static bool number_of(struct kvctl_operation *operation, struct step_place place,
                      const json_t *json, int64_t *ret)
{
    return operation_integer(operation, place.field, json, INT64_MIN, INT64_MAX, ret) ||
           REFUSE(operation, "\"%s\"[%zu]: the last element must be a 64-bit integer", place.field,
                  place.index);
}

static bool hex_of(struct kvctl_operation *operation, struct step_place place,
                   const struct kvctl_step_form *form, const json_t *json, kv_bytes *ret)
{
    const kv_bytes text = json_is_string(json)
                              ? kv_bytes_of(json_string_value(json), json_string_length(json))
                              : kv_bytes_of("?", 1);
    const char *wrong = format_step_hex(form->operands, text, &operation->bytes, ret);
    return wrong == NULL || REFUSE(operation, "\"%s\"[%zu]: %s", place.field, place.index, wrong);
}

static bool ttl_of(struct kvctl_operation *operation, struct step_place place, const json_t *json,
                   int64_t *ret_ms)
{
    return operation_ttl(operation, json, ret_ms) ||
           REFUSE(operation, "\"%s\"[%zu]: a TTL is " KVCTL_LIFE_FORM, place.field, place.index);
}

/* Return the object that ends a step, unless it is a key or value in hex. */
static const json_t *options_of(const json_t *step)
{
    const json_t *last = json_array_get(step, json_array_size(step) - 1);
    return json_is_object(last) && json_object_get(last, "hex") == NULL ? last : NULL;
}

static bool lifetime_parse(struct kvctl_operation *operation, struct step_place place,
                           const json_t *options, struct format_lifetime *ret)
{
    const json_t *ttl = json_object_get(options, "ttl");
    const json_t *ttl_ms = json_object_get(options, "ttl_ms");
    const char *lease = json_string_value(json_object_get(options, "lease"));
    const bool is_one = json_object_size(options) == 1;
    if (is_one && ttl != NULL) {
        return ttl_of(operation, place, ttl, &ret->ttl_ms);
    }
    if (is_one && ttl_ms != NULL) {
        return operation_integer(operation, "ttl_ms", ttl_ms, 1, KVCTL_LIFE_MS_MAX, &ret->ttl_ms);
    }
    return json_object_size(options) == 0 ||
           (is_one && lease != NULL && format_token_parse(lease, &ret->lease)) ||
           REFUSE(operation,
                  "\"%s\"[%zu]: a step may end with one option: {\"ttl\":\"5m\"}, {\"ttl_ms\":500} "
                  "or {\"lease\":\"1732700000000.0\"}",
                  place.field, place.index);
}

/* `size` counts the step's elements without its options. */
static bool operands_parse(struct kvctl_operation *operation, struct step_place place,
                           const struct kvctl_step_form *form, const json_t *json, size_t size,
                           kv_step *step)
{
    const size_t wanted = 2 + format_operand_count(form->operands);
    const bool optional = form->operands == KVCTL_OPERANDS_NUMBER_OR_ONE && size == 2;
    const json_t *first = json_array_get(json, 2);
    if (size != wanted && !optional) {
        return REFUSE(operation, "\"%s\"[%zu]: usage: %s KEY%s, as an array", place.field,
                      place.index, form->word, form->synopsis);
    }
    if (!value_of(operation, place, json_array_get(json, 1), &step->key)) {
        return false;
    }
    switch (form->operands) {
    case KVCTL_OPERANDS_NONE:
        return true;
    case KVCTL_OPERANDS_VALUE:
    case KVCTL_OPERANDS_TO:
        return value_of(operation, place, first, &step->value);
    case KVCTL_OPERANDS_TTL:
        return ttl_of(operation, place, first, &step->number);
    case KVCTL_OPERANDS_VERSION:
        return hex_of(operation, place, form, first, &step->value);
    case KVCTL_OPERANDS_TO_AND_DIGEST:
        return value_of(operation, place, first, &step->value) &&
               hex_of(operation, place, form, json_array_get(json, 3), &step->expect);
    case KVCTL_OPERANDS_TWO_VALUES:
        return value_of(operation, place, first, &step->expect) &&
               value_of(operation, place, json_array_get(json, 3), &step->value);
    case KVCTL_OPERANDS_NUMBER:
    case KVCTL_OPERANDS_NUMBER_OR_ONE:
        step->number = 1;
        return optional || number_of(operation, place, first, &step->number);
    }
    return false;
}

static bool step_parse(struct kvctl_operation *operation, struct step_place place, bool guard,
                       const json_t *json, kv_step *ret, struct format_lifetime *ret_lifetime)
{
    const json_t *word = json_array_get(json, 0); /* NULL if json is no array */
    if (!json_is_string(word)) {
        return REFUSE(operation, "\"%s\"[%zu] must be an array: [word, key, operand...]",
                      place.field, place.index);
    }
    if (!guard && format_is_delete_all(json_string_value(word))) {
        ret->code = KV_STEP_DELETE_RANGE;
        return json_array_size(json) == 1 ||
               REFUSE(operation,
                      "\"%s\"[%zu]: delete-all takes no key; for a range, use delete-range",
                      place.field, place.index);
    }
    const struct kvctl_step_form *form = format_step_find(guard, json_string_value(word));
    if (form == NULL) {
        return REFUSE(operation, "\"%s\"[%zu]: there is no %s \"%.40s\"", place.field, place.index,
                      guard ? "guard" : "step", json_string_value(word));
    }
    ret->code = form->code;
    /* In the place of an operand, an object is a wrong value. */
    const size_t least = form->code == KV_STEP_INCR ? 2 : 2 + format_operand_count(form->operands);
    const size_t size = json_array_size(json);
    const json_t *options =
        format_step_takes_lifetime(form->code) && size > least ? options_of(json) : NULL;
    return operands_parse(operation, place, form, json, size - (options != NULL), ret) &&
           (options == NULL || lifetime_parse(operation, place, options, ret_lifetime)) &&
           (!format_step_lacks_bounds(ret) ||
            REFUSE(operation, "\"%s\"[%zu]: " KVCTL_NO_BOUNDS_TEXT, place.field, place.index));
}

bool operation_txn(struct kvctl_operation *operation)
{
    static const char *const fields[] = {"guards", "ops", "else"};
    for (unsigned part = 0; part < KVCTL_TXN_PARTS; part++) {
        const json_t *steps = json_object_get(operation->request, fields[part]);
        if (steps != NULL && !json_is_array(steps)) {
            return REFUSE(operation, "\"%s\" must be an array", fields[part]);
        }
        for (size_t i = 0; i < json_array_size(steps); i++) {
            kv_step step = {0};
            struct format_lifetime lifetime = {0};
            if (!step_parse(operation, (struct step_place){fields[part], i},
                            part == KVCTL_TXN_GUARDS, json_array_get(steps, i), &step, &lifetime)) {
                return false;
            }
            if (!format_txn_add(&operation->txn, (enum kvctl_txn_part)part, &step) ||
                !format_txn_add_lifetime(&operation->txn, (enum kvctl_txn_part)part, lifetime)) {
                return REFUSE(operation, KVCTL_TOO_MANY_STEPS_FORMAT, KV_TXN_STEPS_MAX);
            }
        }
    }
    const uint32_t *counts = operation->txn.counts;
    if (counts[KVCTL_TXN_ELSE] > 0 && counts[KVCTL_TXN_GUARDS] == 0) {
        return REFUSE(operation, "\"else\" without \"guards\"");
    }
    if (counts[KVCTL_TXN_GUARDS] + counts[KVCTL_TXN_THEN] == 0) {
        return REFUSE(operation, "txn needs \"ops\" or \"guards\"");
    }
    format_txn_fill(&operation->txn, &operation->op);
    return true;
}
