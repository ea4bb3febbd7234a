/* SPDX-License-Identifier: Apache-2.0 */
/* http_programs: Lua programs. The nodes decide who may see or change them. Each request has a
 * client of its own, because these functions of libkv block. */
#include <inttypes.h>
#include <string.h>

#include "client/gate/http/http_internal.h"
#include "multicast/wire/programs.h"

/* A client that reads the table has it in a frame, in a result and decoded. */
#define TABLE_COPIES 3

static void send_failure(struct http_request *request, kv_status status, bool wrote)
{
    struct request_caller *caller = &request->caller.base;
    request_caller_note(caller, caller->client);
    /* The usual texts speak of keys and arguments. */
    caller->reason.is_whole = status == KV_EXISTS || status == KV_NOT_FOUND ||
                              status == KV_INVALID || status == KV_TOO_LARGE;
    http_send_failure(request, status, wrote);
}

/* Return NULL if the request has its response. */
static const char *name_of(struct http_request *request)
{
    const char *name = (const char *)request->key.data;
    if (strlen(name) != request->key.size) {
        http_send_bad(request, "a program's name cannot have a zero byte");
        return NULL;
    }
    return name;
}

static void add_row(void *context, const char *name, kv_bytes source, uint64_t hash)
{
    json_array_append_new(context, json_pack("{ss so sI}", "name", name, "hash",
                                             format_text_json("%016" PRIx64, hash), "bytes",
                                             (json_int_t)source.size));
}

void http_on_list_programs(struct http_request *request)
{
    if (!http_reserve(request, TABLE_COPIES * WIRE_PROGRAMS_BYTES_MAX)) {
        return;
    }
    json_t *rows = json_array();
    const kv_status status = kv_program_list(request->caller.base.client, add_row, rows);
    if (status != KV_OK) {
        json_decref(rows);
        send_failure(request, status, /* wrote */ false);
        return;
    }
    http_send_answer(request, KV_OK, /* wrote */ false,
                     json_pack("{ss so}", "status", "ok", "result", rows));
}

static void send_source(void *context, const char *name, kv_bytes source, uint64_t hash)
{
    (void)name, (void)hash;
    struct http_request *request = context;
    request->response_bytes = source.size;
    http_send(request, MHD_HTTP_OK,
              http_response("text/plain; charset=utf-8", kv_slice_of(source.data, source.size)));
}

void http_on_show_program(struct http_request *request)
{
    const char *name = name_of(request);
    if (name == NULL || !http_reserve(request, (TABLE_COPIES + 1) * WIRE_PROGRAMS_BYTES_MAX)) {
        return;
    }
    const kv_status status =
        kv_program_get(request->caller.base.client, name, send_source, request);
    if (status != KV_OK) {
        send_failure(request, status, /* wrote */ false);
    }
}

static void add_node(void *context, uint32_t node)
{
    json_array_append_new(context, json_integer(node));
}

/* This frees `unconfirmed`. */
static void send_change(struct http_request *request, kv_status status, json_t *unconfirmed)
{
    if (status != KV_OK) {
        json_decref(unconfirmed);
        send_failure(request, status, /* wrote */ true);
        return;
    }
    http_send_answer(request, KV_OK, /* wrote */ true,
                     json_pack("{ss s{so}}", "status", "ok", "result", "unconfirmed", unconfirmed));
}

void http_on_load_program(struct http_request *request)
{
    const char *name = name_of(request);
    const kv_bytes source = kv_bytes_of(request->body.data, request->body.size);
    if (name == NULL || !http_reserve(request, TABLE_COPIES * source.size)) {
        return;
    }
    json_t *nodes = json_array();
    const kv_status status =
        kv_program_load(request->caller.base.client, name, source, add_node, nodes);
    send_change(request, status, nodes);
}

void http_on_drop_program(struct http_request *request)
{
    const char *name = name_of(request);
    if (name == NULL) {
        return;
    }
    json_t *nodes = json_array();
    const kv_status status = kv_program_drop(request->caller.base.client, name, add_node, nodes);
    send_change(request, status, nodes);
}
