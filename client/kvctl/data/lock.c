/* SPDX-License-Identifier: Apache-2.0 */
/* lock: 'kvctl lock' holds keys while a command runs; 'kvctl unlock' and 'kvctl locks'. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/held.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/data/request.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/cli/programs.h"
#include "multicast/base/bytes.h"

/* The keys in front of "--", as bytes. */
static enum kvctl_exit read_keys(const struct kvctl_options *options,
                                 struct kvctl_arguments arguments, uint32_t count,
                                 struct kv_buffer *buffers, kv_bytes *keys)
{
    for (uint32_t i = 0; i < count; i++) {
        const char *word = arguments.words[i];
        const char *error = "";
        if (!format_decode(options->encoding, kv_bytes_of(word, strlen(word)), &buffers[i],
                           &error)) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE, "key '%s': %s", word, error);
        }
        keys[i] = kv_bytes_of(buffers[i].data, buffers[i].size);
    }
    return KVCTL_EXIT_OK;
}

static kv_status take(const struct kvctl_options *options, kv_client *client, const kv_bytes *keys,
                      uint32_t count, kv_token *ret)
{
    const kv_op op = {.code = KV_OP_LOCK,
                      .keys = keys,
                      .count = count,
                      .ttl_ms = kvctl_held_ttl_ms(options),
                      .shared = kvctl_given(options, KVCTL_OPTION_SHARED),
                      .no_wait = kvctl_given(options, KVCTL_OPTION_NO_WAIT),
                      .deadline_us = options->timeout_ms == 0
                                         ? UINT64_MAX
                                         : kv_now_us() + options->timeout_ms * 1000};
    kv_result *result = NULL;
    kv_status status = kvctl_execute(client, &op, &result);
    *ret = kv_result_token(result);
    kv_result_free(result);
    return status == KV_OK ? kv_lock_keep(client, *ret, keys[0], op.ttl_ms) : status;
}

static enum kvctl_exit hold(const struct kvctl_options *options, kv_client *client,
                            const kv_bytes *keys, uint32_t count, const char *const *words)
{
    const struct kvctl_kind kind = {"lock", KVCTL_TOKEN_VARIABLE};
    kv_token token;
    const kv_status status = take(options, client, keys, count, &token);
    if (kvctl_interrupted()) {
        return kvctl_fail(options, KVCTL_EXIT_INTERRUPTED, "lock: interrupted; nothing was run");
    }
    if (status == KV_LOCK_LOST) {
        return kvctl_fail(
            options, KVCTL_EXIT_CONDITION,
            "lock: LOCK_LOST: it expired before it could be renewed; give a longer --ttl");
    }
    if (status != KV_OK) {
        return kvctl_fail_status(options, client, status, "lock");
    }
    if (words == NULL) {
        return kvctl_print_token(options, kind, token);
    }
    kvctl_fence_export(client);
    bool lost = false;
    const int code = kvctl_run_held(options, client, kind, token, words, &lost);
    if (kv_unlock(client, token) == KV_LOCK_LOST && !lost) {
        return kvctl_fail(options, KVCTL_EXIT_CONDITION,
                          "lock: the lock ended before the command finished");
    }
    return lost ? KVCTL_EXIT_CONDITION : (enum kvctl_exit)code;
}

/* etcdctl and flock take the command as their second word, without "--". */
static const char *find_program(struct kvctl_arguments arguments)
{
    char path[PATH_MAX], first[PATH_MAX];
    for (uint32_t i = 1; i < arguments.count; i++) {
        const char *word = arguments.words[i];
        snprintf(first, sizeof first, "%.*s", (int)strcspn(word, " "), word);
        if (strncmp(word, "./", strlen("./")) == 0 || kvctl_is_program(word) ||
            (i == 1 && (kvctl_is_program(first) || kvctl_find_in_path(first, path, sizeof path)))) {
            return word;
        }
    }
    return NULL;
}

enum kvctl_exit kvctl_run_lock(const struct kvctl_command *command,
                               const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    const uint32_t names = options->argument_count - arguments.count;
    const bool runs = options->behind < options->argument_count;
    const uint32_t count = options->behind < names ? 0 : options->behind - names;
    if (count == 0 || count > KV_COMMAND_KEYS_MAX) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "lock takes 1 to %d keys before --",
                          KV_COMMAND_KEYS_MAX);
    }
    const char *program =
        runs || kvctl_given(options, KVCTL_OPTION_LITERAL) ? NULL : find_program(arguments);
    if (program != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "lock: '%s' looks like a command, so nothing was locked; to run it, put "
                          "-- before it; to lock it as a key, add --literal",
                          program);
    }
    if (kvctl_check_job(options, command->name) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_USAGE;
    }
    struct kv_buffer *buffers = kv_alloc_zero(count, sizeof(*buffers));
    kv_bytes *keys = kv_alloc_zero(count, sizeof(*keys));
    const char **words = kv_alloc_zero(arguments.count - count + 1, sizeof(*words));
    memcpy(words, arguments.words + count, (arguments.count - count) * sizeof(*words));
    kv_client *client = NULL;
    enum kvctl_exit code = read_keys(options, arguments, count, buffers, keys);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect_any(options, &client);
    }
    if (code == KVCTL_EXIT_OK) {
        code = hold(options, client, keys, count, runs ? words : NULL);
    }
    kv_client_close(&client);
    for (uint32_t i = 0; i < count; i++) {
        kv_buffer_close(&buffers[i]);
    }
    kv_free(buffers);
    kv_free(keys);
    kv_free(words);
    return code;
}

enum kvctl_exit kvctl_run_unlock(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    kv_op op = {.code = KV_OP_UNLOCK};
    kv_client *client = NULL;
    if (!format_token_parse(kvctl_arguments_of(command, options).words[0], &op.token)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "expected a token such as 1732700000000.1");
    }
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        kv_result *result = NULL;
        const kv_status status = kvctl_execute(client, &op, &result);
        kv_result_free(result);
        if (status == KV_OK) {
            struct request_caller caller = kvctl_caller_of(client);
            request_await_release(&caller, op.token, UINT64_MAX);
        }
        code =
            status == KV_OK ? KVCTL_EXIT_OK : kvctl_fail_status(options, client, status, "unlock");
    }
    kv_client_close(&client);
    return code;
}

/* ---- locks ---- */

static void print_locks(const struct kvctl_options *options, const kv_result *result)
{
    static const char *const heads[KVCTL_LOCK_FIELDS + 1] = {"KEY",     "STATE", "MODE", "TOKEN",
                                                             "SESSION", "AGE",   "LEFT"};
    struct kvctl_table table = {.columns = KVCTL_LOCK_FIELDS + 1};
    for (int i = 0; i <= KVCTL_LOCK_FIELDS; i++) {
        kvctl_table_add(&table, "%s", heads[i]);
    }
    for (uint32_t r = 0; r < kv_result_count(result); r++) {
        char text[KVCTL_LOCK_TEXT_BYTES];
        char *fields[KVCTL_LOCK_FIELDS];
        if (!format_lock_fields(kv_result_value(result, r), text, fields)) {
            continue;
        }
        kvctl_table_add_bytes(&table, options, kv_result_key(result, r));
        for (int i = 0; i < KVCTL_LOCK_FIELDS; i++) {
            kvctl_table_add(&table, i < 4 ? "%s" : "%sms", fields[i]);
        }
    }
    kvctl_print_rows(options, &table, format_locks_json(result, options->encoding));
}

enum kvctl_exit kvctl_run_locks(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    (void)command;
    return kvctl_ask(options, &(kv_op){.code = KV_OP_LOCKS, .limit = options->limit}, "locks",
                     print_locks);
}
