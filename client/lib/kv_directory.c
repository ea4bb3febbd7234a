/* SPDX-License-Identifier: Apache-2.0 */
/* kv_directory: see the header. */
#include "client/lib/kv_directory.h"

#include "client/lib/kv_internal.h"
#include "partition/command/footprint.h"

kv_status kv_directory_get(kv_client *client, struct wire_directory *ret)
{
    const uint64_t until_us = kv_now_us() + client->timeout_ms * 1000;
    const bool had_map = client_partitions(client->core) > 0;
    if (!kv_find_cluster(client, until_us)) {
        return client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client);
    }
    if (had_map && !kv_discovery_await(client, until_us)) {
        kv_set_error(client, "no node of the cluster answered");
        return kv_no_answer(client);
    }
    const kv_status status = kv_await_level(client, WIRE_LEVEL_ELASTIC, "this requires", until_us);
    if (status != KV_OK) {
        return status;
    }
    /* The last map may be of a node that has not reached the level yet. */
    while (wire_directory_decode(client_directory(client->core), ret) != STATUS_OK) {
        if (!kv_discovery_await(client, until_us)) {
            kv_set_error(client, "no node that answers has the cluster map");
            return kv_no_answer(client);
        }
    }
    return KV_OK;
}

static void prepare(kv_client *client, void *context)
{
    const struct wire_directory *const *next = context;
    wire_command_begin_directory(client->command, *next, &client->piece);
}

kv_status kv_directory_set(kv_client *client, const struct wire_directory *next)
{
    return kv_try(client, prepare, &next) ? kv_execute_command(client, (struct kv_sending){0}, NULL)
                                          : KV_CLOSED;
}

uint32_t kv_directory_added(const kv_client *client, uint32_t partitions)
{
    return partitions - client_founded(client->core);
}

kv_status kv_directory_tags(kv_client *client)
{
    wire_command_begin(client->command, WIRE_OP_TAGS);
    return kv_execute_command(client, (struct kv_sending){0}, NULL);
}

kv_status kv_directory_skip(kv_client *client, kv_slice tag, kv_timestamp batch)
{
    struct wire_command *command = client->command;
    wire_command_begin(command, WIRE_OP_SETTLE);
    command->keys[command->key_count++] = tag;
    command->values[command->value_count++] = (kv_slice){0};
    command->token = batch;
    const struct client_aim aim = {.group = batch.group};
    return kv_execute_command(client, (struct kv_sending){.aim = &aim}, NULL);
}
