/* SPDX-License-Identifier: Apache-2.0 */
/* http_tags: placed tags [tags.md]. The nodes decide who may see or change them. Each request has a
 * client of its own, because these functions of libkv block. */
#include <string.h>

#include "client/gate/http/http_internal.h"
#include "client/lib/admin/kv_directory.h"

static void send_failure(struct http_request *request, kv_status status, bool wrote)
{
    struct request_caller *caller = &request->caller.base;
    request_caller_note(caller, caller->client);
    caller->reason.is_whole = status == KV_EXISTS; /* The usual text speaks of a key. */
    http_send_failure(request, status, wrote);
}

/* The client must have fetched the cluster map. */
static bool has_tags_enabled(const kv_client *client)
{
    struct wire_directory *map = kv_alloc(sizeof *map);
    const bool is_enabled = kv_directory_get_known(client, map) && map->homes.tags;
    kv_free(map);
    return is_enabled;
}

void http_on_list_tags(struct http_request *request)
{
    kv_result *tags = NULL;
    const kv_status status = kv_placed_tags(request->caller.base.client, &tags);
    if (status != KV_OK) {
        send_failure(request, status, /* wrote */ false);
        return;
    }
    json_t *rows = json_array();
    for (uint32_t i = 0; i < kv_result_count(tags); i++) {
        const kv_place place = kv_result_place(tags, i);
        json_t *tag = format_bytes_json(KVCTL_ENCODING_UTF8, kv_result_key(tags, i));
        json_array_append_new(rows,
                              json_pack("{so si sb}", "tag", tag, "partition", (int)place.partition,
                                        "moving", place.status != KV_OK));
    }
    kv_result_free(tags);
    http_send_answer(request, KV_OK, /* wrote */ false,
                     json_pack("{ss so sb}", "status", "ok", "result", rows, "enabled",
                               has_tags_enabled(request->caller.base.client)));
}

static void move_tag(struct http_request *request, uint32_t partition)
{
    const kv_bytes tag = kv_bytes_of(request->key.data, request->key.size);
    const kv_status status = kv_move_tag(request->caller.base.client, tag, partition);
    if (status == KV_OK) {
        http_send(request, MHD_HTTP_OK, http_done());
    } else {
        send_failure(request, status, /* wrote */ true);
    }
}

void http_on_place_tag(struct http_request *request)
{
    struct kv_buffer text = {0};
    uint64_t partition = 0;
    const bool is_number = http_parameter(request, "to", &text) &&
                           strlen((const char *)text.data) == text.size &&
                           format_number_parse((const char *)text.data, UINT32_MAX, &partition);
    kv_buffer_close(&text);
    if (is_number && partition > 0) {
        move_tag(request, (uint32_t)partition);
    } else {
        http_send_bad(request, "the parameter \"to\" must be the number of a partition");
    }
}

void http_on_forget_tag(struct http_request *request)
{
    move_tag(request, /* partition */ 0);
}
