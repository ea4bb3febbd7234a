/* SPDX-License-Identifier: Apache-2.0 */
/* write_receipt: see the header. Any writer may have changed a receipt, so each field may be
 * missing. */
#include "client/format/write_receipt.h"

#include <string.h>

#include "client/format/line.h"
#include "multicast/base/assert.h"

static json_t *load(kv_bytes value)
{
    return json_loadb(value.data, value.size, JSON_ALLOW_NUL, NULL);
}

kv_slice format_receipt_user(kv_bytes key)
{
    const size_t front = format_hidden_range(/* all */ true).from.size;
    KV_ASSERT(key.size >= front);
    const char *name = (const char *)key.data + front;
    return kv_slice_of(name, strnlen(name, key.size - front));
}

/* The fields keep their order, because a slot's receipts are compared as bytes. */
bool format_receipt_strip(kv_bytes value, kv_bytes version, struct kv_buffer *ret)
{
    json_t *fields = load(value);
    const bool had_answer = json_object_del(fields, "answer") == 0;
    const bool had_rows = json_object_del(fields, "rows") == 0;
    if (!had_answer && !had_rows) {
        json_decref(fields);
        return false;
    }
    if (version.size > 0 && json_object_get(fields, "version") == NULL) {
        json_object_set_new(fields, "version", format_bytes_json(KVCTL_ENCODING_HEX, version));
    }
    format_line_append(ret, fields);
    return true;
}

/* A slot's numbers have a fixed width, and so sort as texts. */
static const char *number_of(const json_t *fields)
{
    const char *number = json_string_value(json_object_get(fields, "once"));
    return number != NULL ? number : "";
}

bool format_receipt_supersedes(kv_bytes value, kv_bytes old)
{
    json_t *fields = load(value), *old_fields = load(old);
    const int order = strcmp(number_of(fields), number_of(old_fields));
    const bool settles =
        json_object_get(old_fields, "until") != NULL && json_object_get(fields, "until") == NULL &&
        json_equal(json_object_get(fields, "request"), json_object_get(old_fields, "request"));
    json_decref(fields);
    json_decref(old_fields);
    return order > 0 || (order == 0 && settles);
}
