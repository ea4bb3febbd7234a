/* SPDX-License-Identifier: Apache-2.0 */
/* packed: see the header. */
#include "client/format/packed.h"

#include <endian.h>

static void append_row(struct kv_buffer *rows, kv_bytes key, kv_bytes value, kv_bytes version)
{
    const uint32_t sizes[] = {htobe32((uint32_t)key.size), htobe32((uint32_t)value.size),
                              htobe32((uint32_t)(2 * version.size))};
    kv_buffer_append(rows, sizes, sizeof sizes);
    kv_buffer_append(rows, key.data, key.size);
    kv_buffer_append(rows, value.data, value.size);
    format_encode(KVCTL_ENCODING_HEX, version, rows);
}

json_t *format_page_pack(const kv_result *page, bool keys_only, struct kv_buffer *rows)
{
    const uint32_t count = kv_result_count(page);
    for (uint32_t i = 0; i < count; i++) {
        append_row(rows, kv_result_key(page, i),
                   keys_only ? (kv_bytes){0} : kv_result_value(page, i),
                   kv_result_version(page, i));
    }
    json_t *json = json_pack("{ss s[]}", "status", "ok", "result");
    if (count > 0) {
        json_t *key = format_bytes_json(KVCTL_ENCODING_UTF8, kv_result_key(page, count - 1));
        json_array_append_new(json_object_get(json, "result"), json_pack("[o]", key));
    }
    if (kv_result_digest(page).size > 0) {
        json_object_set_new(json, "digest",
                            format_bytes_json(KVCTL_ENCODING_HEX, kv_result_digest(page)));
    }
    return json;
}
