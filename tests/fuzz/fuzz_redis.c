/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as requests of the Redis protocol, run on a view. A key that is new has itself as its
 * stored value, so those are any bytes, too. */
#include "client/gate/redis/commands/call.h"
#include "multicast/base/assert.h"

/* Each may make a value of a megabyte. */
#define CALLS_MAX 32

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void run(struct redis_call *call, struct redis_view *view)
{
    for (const struct redis_command *const *table = redis_tables; *table != NULL; table++) {
        for (const struct redis_command *command = *table; command->name != NULL; command++) {
            call->command = redis_word_is(call, 0, command->name) ? command : call->command;
        }
    }
    if (call->command == NULL || !redis_call_bind(call, 0)) {
        return;
    }
    for (uint32_t i = 0; i < redis_key_count(call); i++) {
        const kv_slice key = redis_key(call, i);
        if (redis_view_find(view, key) == NULL) {
            (void)redis_view_add(view, key, key.size > 1 ? &key : NULL);
        }
    }
    const bool ran = redis_call_run(call, view);
    KV_ASSERT(!ran || call->reply.bytes.size > 0 || call->command->keys == REDIS_KEYS_MESSAGES);
    kv_buffer_close(&call->reply.bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct redis_reader reader = {0};
    struct redis_view view = {.now_ms = 1000,
                              .nonce = 1,
                              .has_groups = true,
                              .pager = {.cache = redis_cache_new(0), .converts = true}};
    struct redis_call *calls = NULL;
    kv_slice input = {data, size};
    kv_prng_init(&view.chance, size);
    for (int i = 0; i < CALLS_MAX && redis_read(&reader, &input) == REDIS_READ_REQUEST; i++) {
        struct redis_call *call = redis_call_new(&reader);
        redis_reader_clear(&reader);
        call->next = calls;
        calls = call;
        run(call, &view);
        if (i % 2 == 1) {
            (void)redis_view_seal(&view);
        }
    }
    redis_view_close(&view);
    redis_cache_destroy(&view.pager.cache);
    redis_call_destroy(&calls);
    redis_reader_close(&reader);
    return 0;
}
