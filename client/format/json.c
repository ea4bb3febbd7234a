/* SPDX-License-Identifier: Apache-2.0 */
/* json: bytes and formatted text as JSON values. */
#include "client/format/json.h"

#include <stdarg.h>

json_t *kvctl_bytes_json(enum kvctl_encoding encoding, kv_bytes bytes)
{
    json_t *json;
    struct kv_buffer text = {0};
    if (encoding == KVCTL_ENCODING_UTF8) {
        json = json_stringn(bytes.size == 0 ? "" : bytes.data, bytes.size); /* checks for UTF-8 */
        if (json != NULL) {
            return json;
        }
        kvctl_encode(KVCTL_ENCODING_HEX, bytes, &text);
        json = json_object();
        json_object_set_new(json, "hex", json_stringn((const char *)text.data, text.size));
    } else {
        kvctl_encode(encoding, bytes, &text);
        json = json_stringn(text.size == 0 ? "" : (const char *)text.data, text.size);
    }
    kv_buffer_close(&text);
    return json;
}

json_t *kvctl_text_json(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    json_t *json = json_vsprintf(format, arguments);
    va_end(arguments);
    return json;
}
