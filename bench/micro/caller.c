/* SPDX-License-Identifier: Apache-2.0 */
/* kvcaller ENDPOINTS: libkv's caller of bench/scripts/interfaces.py, which describes its input. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/kv.h"
#include "multicast/base/decimal.h"

#define KEYS_MAX    1000
#define NAME_BYTES  64
#define VALUE_BYTES (1 << 20)
#define LINE_BYTES  4096
#define TIMEOUT_MS  60000

enum { FEATURE, TIMES, COUNT, PREFIX, FILE_NAME, WORDS };

static kv_client *client;
static kv_bytes prefix, keys[KEYS_MAX], value;
static kv_step steps[KEYS_MAX];
static uint32_t count;

static void require(bool good, const char *what)
{
    if (!good) {
        (void)fprintf(stderr, "kvcaller: %s has failed: %s\n", what, kv_client_error(client));
        exit(EXIT_FAILURE);
    }
}

static void execute(kv_op op, uint32_t rows)
{
    kv_result *result = NULL;
    require(kv_execute(client, &op, &result) == KV_OK && kv_result_count(result) >= rows,
            "an operation");
    kv_result_free(result);
}

static kv_status rewrite(kv_tx *tx, void *context)
{
    (void)context;
    kv_status status =
        kv_tx_execute(tx, &(kv_op){.code = KV_OP_MGET, .keys = keys, .count = count}, NULL);
    for (uint32_t i = 0; i < count && status == KV_OK; i++) {
        status =
            kv_tx_execute(tx, &(kv_op){.code = KV_OP_PUT, .key = keys[i], .value = value}, NULL);
    }
    return status;
}

static void use(const char *feature, kv_watch *watch)
{
    const kv_bytes last = keys[count - 1];
    kv_token token;
    kv_change change;
    if (strcmp(feature, "get") == 0) {
        execute((kv_op){.code = KV_OP_GET, .key = last}, 1);
    } else if (strcmp(feature, "put") == 0) {
        execute((kv_op){.code = KV_OP_PUT, .key = last, .value = value}, 0);
    } else if (strcmp(feature, "transact") == 0) {
        require(kv_transact(client, rewrite, NULL, 0) == KV_OK, feature);
    } else if (strcmp(feature, "list") == 0) {
        /* The name ends with a zero byte, so this is the first key after it. */
        execute((kv_op){.code = KV_OP_SCAN, .from = prefix, .to = {last.data, last.size + 1}},
                count);
    } else if (strcmp(feature, "lock") == 0) {
        require(kv_lock(client, keys, count, NULL, &token) == KV_OK &&
                    kv_unlock(client, token) == KV_OK,
                feature);
    } else if (strcmp(feature, "call") == 0) {
        require(kv_call(client, "{tag}", "p.echo", value, NULL) == KV_OK, feature);
    } else {
        execute((kv_op){.code = KV_OP_TXN, .steps = steps, .step_count = count}, 0);
    }
    for (uint32_t i = 0; i < count && watch != NULL; i++) {
        require(kv_watch_next(watch, TIMEOUT_MS, &change) && change.kind == KV_CHANGE_PUT, feature);
    }
}

static void serve(char *line)
{
    static char names[KEYS_MAX][NAME_BYTES], bytes[VALUE_BYTES];
    const char *words[WORDS];
    uint64_t times = 0, number = 0;
    kv_watch *watch = NULL;
    for (int i = 0; i < WORDS; i++) {
        words[i] = line == NULL ? "" : strsep(&line, i == FILE_NAME ? "\n" : " ");
    }
    FILE *file = fopen(words[FILE_NAME], "r");
    require(file != NULL && kv_decimal_parse(kv_slice_of_text(words[TIMES]), UINT32_MAX, &times) &&
                kv_decimal_parse(kv_slice_of_text(words[COUNT]), KEYS_MAX, &number) && number > 0,
            "reading a line");
    value = kv_bytes_of(bytes, fread(bytes, 1, sizeof bytes, file));
    (void)fclose(file);
    prefix = kv_bytes_of(words[PREFIX], strlen(words[PREFIX]));
    for (count = 0; count < number; count++) {
        (void)snprintf(names[count], NAME_BYTES, "%.40s%05u", words[PREFIX], count);
        keys[count] = kv_bytes_of(names[count], strlen(names[count]));
        steps[count] = kv_step_of(KV_STEP_PUT, keys[count], value);
    }
    if (strcmp(words[FEATURE], "watch") == 0) {
        require(kv_watch_open(client, prefix, NULL, 0, TIMEOUT_MS, &watch) == KV_OK, "a watch");
    }
    while (times-- > 0) {
        use(words[FEATURE], watch);
    }
    kv_watch_close(&watch);
}

int main(int argc, char **argv)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = TIMEOUT_MS};
    char line[LINE_BYTES];
    if (argc != 2 || kv_client_open(argv[1], &options, &client) != KV_OK) {
        (void)fputs("usage: kvcaller HOST:PORT,...\n", stderr);
        return 2;
    }
    while (fgets(line, sizeof line, stdin) != NULL) {
        serve(line);
        (void)puts("done");
        (void)fflush(stdout);
    }
    kv_client_close(&client);
    return EXIT_SUCCESS;
}
