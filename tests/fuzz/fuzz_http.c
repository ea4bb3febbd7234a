/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as what libmicrohttpd hands on: a path or parameter, a Host, a Last-Event-ID, a
 * body. */
#include "client/gate/access/address.h"
#include "client/gate/http/http_internal.h"
#include "client/format/change.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kv_buffer text = {0}, output = {0};
    struct kvctl_operation operation = {0};
    kv_watch_position positions[KV_GROUPS_MAX];
    uint32_t count;
    kv_buffer_append(&text, data, size);
    kv_buffer_append(&text, "", 1);
    (void)http_decode((const char *)text.data, &output);
    (void)gate_is_loopback((const char *)text.data);
    (void)format_positions_parse((const char *)text.data, positions, &count);
    text.size = size;
    const kv_slice line = format_line_trim(kv_buffer_slice(&text));
    if (!format_operation_parse_as(&operation, "txn", (const char *)line.data, line.size)) {
        format_line_append(&output, request_refusal_json(&operation));
    }
    format_operation_close(&operation);
    kv_buffer_close(&text);
    kv_buffer_close(&output);
    return 0;
}
