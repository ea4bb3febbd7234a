/* SPDX-License-Identifier: Apache-2.0 */
/* request_delete: see the header. */
#include "client/request/request_delete.h"

#include <inttypes.h>

#include "client/lib/kv_freeze.h"
#include "client/lib/kv_pages.h"
#include "client/request/request_range.h"

static_assert(KV_SCAN_ROWS_MAX <= KV_COMMAND_KEYS_MAX, "one command deletes a page");

struct meeting {
    struct wire_range range;
    bool found;
};

static void note_frozen(void *context, kv_bytes prefix, kv_freeze_kind kind)
{
    struct meeting *meeting = context;
    struct kv_buffer end = {0};
    const struct wire_range frozen =
        request_range_of(&(struct request_range_query){.prefix = prefix}, &end);
    if (kind != KV_FROZEN_BUT_DELETES &&
        !wire_range_is_empty(wire_range_common(frozen, meeting->range))) {
        meeting->found = true;
    }
    kv_buffer_close(&end);
}

bool request_meets_frozen(kv_client *client, struct wire_range range)
{
    struct meeting meeting = {.range = range};
    return client != NULL && kv_freeze_list(client, note_frozen, &meeting) == KV_OK &&
           meeting.found;
}

struct walk {
    struct request_caller *caller;
    struct request_deletion *deletion;
};

static kv_status execute(void *context, const kv_op *op, kv_result **ret)
{
    const struct walk *walk = context;
    return request_fence_execute(walk->deletion->fence, walk->caller, op, ret);
}

static kv_status delete_page(struct walk *walk, const kv_result *page)
{
    struct request_deletion *deletion = walk->deletion;
    const uint32_t count = kv_result_count(page);
    if (count == 0 || deletion->only_counts) {
        deletion->deleted += count;
        return KV_OK;
    }
    if (deletion->deleted == 0 && request_meets_frozen(walk->caller->client, deletion->range)) {
        deletion->is_frozen = true;
        walk->caller->reason = (struct request_reason){REQUEST_MEETS_FROZEN, .is_whole = true};
        return KV_REFUSED;
    }
    kv_bytes *keys = kv_alloc(count * sizeof *keys);
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = kv_result_key(page, i);
    }
    const kv_op op = {.code = KV_OP_DELETE,
                      .keys = keys,
                      .count = count,
                      .token = deletion->token,
                      .no_wait = deletion->no_wait};
    kv_result *result = NULL;
    kv_status status = execute(walk, &op, &result);
    status = status == KV_NOT_FOUND ? KV_OK : status; /* somebody else was faster */
    for (uint32_t i = 0; i < kv_result_places(result); i++) {
        const kv_status of_key = kv_result_place(result, i).status;
        deletion->deleted += of_key == KV_OK;
        status = status == KV_OK && of_key != KV_NOT_FOUND ? of_key : status;
    }
    deletion->in_doubt = kv_status_in_doubt(status);
    kv_result_free(result);
    kv_free(keys);
    return status;
}

kv_status request_delete_pages(struct request_caller *caller, struct request_deletion *deletion)
{
    struct walk walk = {caller, deletion};
    const kv_op scan = {.code = KV_OP_SCAN,
                        .number = KV_SCAN_LOOSE,
                        .from = format_bytes(deletion->range.from),
                        .to = format_bytes(deletion->range.to)};
    struct request_range reader = {.reserved = format_skips_reserved(scan.from)
                                                   ? REQUEST_RESERVED_SKIPPED
                                                   : REQUEST_RESERVED_SHOWN,
                                   .limit = UINT64_MAX};
    kv_result *page = NULL;
    kv_status status = KV_OK;
    request_range_begin(&reader, &scan);
    for (uint64_t start_us = kv_now_us();
         status == KV_OK && request_range_next(&reader, execute, &walk, &page);
         start_us = kv_now_us()) {
        status = delete_page(&walk, page);
        if (status == KV_OK) {
            const kv_status wanted = deletion->on_page(deletion->context, page, start_us);
            status = reader.more ? wanted : KV_OK;
        }
    }
    kv_result_free(page);
    return status == KV_OK ? reader.status : status;
}

json_t *request_deletion_json(const struct request_deletion *deletion, kv_status status,
                              const struct request_reason *reason)
{
    json_t *answer = format_answer_json(KV_OP_DELETE_RANGE, status, /* result */ NULL,
                                        KVCTL_ENCODING_UTF8, false);
    json_object_set_new(answer, status == KV_OK ? "result" : "deleted",
                        json_integer((json_int_t)deletion->deleted));
    if (status == KV_OK) {
        return answer;
    }
    json_t *text = request_reason_json(reason, status, deletion->in_doubt);
    json_object_set_new(answer, "status", json_string(deletion->in_doubt ? "in_doubt" : "failed"));
    json_object_set_new(
        answer, "text",
        deletion->deleted == 0
            ? json_incref(text)
            : format_text_json("stopped after %" PRIu64
                               " keys were deleted, so repeat the request to delete the rest: %s",
                               deletion->deleted, json_string_value(text)));
    json_decref(text);
    return answer;
}
