/* SPDX-License-Identifier: Apache-2.0 */
/* kv_programs: the public functions on Lua programs, made of the steps in kv_program_table.h. */
#include <string.h>

#include "client/lib/admin/kv_directory.h"
#include "client/lib/admin/kv_program_table.h"
#include "client/lib/kv_internal.h"

static kv_status check_tags(kv_client *client)
{
    struct wire_directory *map = kv_try_alloc(client, sizeof *map);
    if (map == NULL) {
        return KV_CLOSED;
    }
    kv_status status = kv_directory_get(client, map);
    if (status == KV_OK && !map->homes.tags) {
        kv_set_error(client, "procedures need hash tags, which are not enabled; run 'kvctl "
                             "procedures tags' once");
        status = KV_REFUSED;
    }
    kv_free(map);
    return status;
}

static kv_status change(kv_client *client, struct wire_program program,
                        kv_unconfirmed_cb unconfirmed, void *context)
{
    uint64_t version = 0;
    const kv_status status = kv_program_store(client, program, &version);
    if (status == KV_OK) {
        kv_programs_await(client, version, unconfirmed, context);
    }
    return status;
}

kv_status kv_program_load(kv_client *client, const char *name, kv_bytes source,
                          kv_unconfirmed_cb unconfirmed, void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, name != NULL && (source.data != NULL || source.size == 0),
                    "the name or the source is NULL")) {
        return KV_INVALID;
    }
    const struct wire_program program = {kv_slice_of_text(name), {source.data, source.size}};
    kv_status status = kv_program_check(client, program);
    if (status == KV_OK) {
        status = check_tags(client);
    }
    return status == KV_OK ? change(client, program, unconfirmed, context) : status;
}

static kv_status not_found(kv_client *client, const char *name)
{
    kv_begin_call(client);
    if (wire_program_is_name(kv_slice_of_text(name))) {
        kv_set_error(client, "there is no program '%s'", name);
    } else {
        kv_set_error(client,
                     "there is no such program: a name has 1 to %d letters, digits, '_' or '-'",
                     WIRE_PROGRAM_NAME_BYTES_MAX);
    }
    return KV_NOT_FOUND;
}

kv_status kv_program_drop(kv_client *client, const char *name, kv_unconfirmed_cb unconfirmed,
                          void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, name != NULL, "the name is NULL")) {
        return KV_INVALID;
    }
    const struct wire_program removal = {.name = kv_slice_of_text(name)};
    return wire_program_is_name(removal.name) ? change(client, removal, unconfirmed, context)
                                              : not_found(client, name);
}

static void hand_over(const struct wire_program *program, kv_program_cb callback, void *context)
{
    char name[WIRE_PROGRAM_NAME_BYTES_MAX + 1] = "";
    memcpy(name, program->name.data, program->name.size);
    callback(context, name, kv_bytes_of(program->source.data, program->source.size),
             wire_program_hash(program->source));
}

kv_status kv_program_list(kv_client *client, kv_program_cb each, void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, each != NULL, "the callback is NULL")) {
        return KV_INVALID;
    }
    struct wire_programs table = {0};
    const kv_status status = kv_programs_fetch(client, &table);
    for (uint32_t i = 0; i < table.count; i++) {
        hand_over(&table.of[i], each, context);
    }
    wire_programs_close(&table);
    return status;
}

kv_status kv_program_get(kv_client *client, const char *name, kv_program_cb found, void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, name != NULL && found != NULL, "the name or the callback is NULL")) {
        return KV_INVALID;
    }
    struct wire_programs table = {0};
    kv_status status = kv_programs_fetch(client, &table);
    const struct wire_program *program = wire_programs_find(&table, kv_slice_of_text(name));
    if (program != NULL) {
        hand_over(program, found, context);
    } else if (status == KV_OK) {
        status = not_found(client, name);
    }
    wire_programs_close(&table);
    return status;
}
