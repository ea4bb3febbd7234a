/* SPDX-License-Identifier: Apache-2.0 */
/* recent: what a queue's last commits have left in their keys. A round on such keys guesses that
 * they are unchanged, and saves the round trip of its read. The guards of the commit check the
 * guess. [gate.md, GT26]
 *
 * GT38 A writing round skips its read if the same user's rounds at this gateway have committed all
 *      its keys within AGE_US_MAX, or have left them absent. Its outcome counts only if a commit
 *      confirms those versions, even if it changes nothing. If they differ, that TXN reads the keys
 *      instead, for the next try.
 *
 * Tests. tests/gate/test_redis.py, the simulator in tests/sim/gate/run.h */
#include <string.h>

#include "client/gate/redis/batch/batch.h"

/* Only busy keys gain, and the head of a collection fits. */
#define AGE_US_MAX      1000000
#define VALUE_BYTES_MAX (32 * 1024)

/* The value follows. */
struct recent {
    uint64_t written_us;
    int64_t end_ms;
    bool absent, may_have_ttl;
    uint8_t version[KV_VERSION_BYTES];
};

void gate_recent_note(struct gate_batch *batch, const kv_result *stats, uint32_t first_row)
{
    struct redis_cache *cache = batch->queue->recent;
    struct kv_buffer bytes = {0};
    for (uint32_t i = 0; i < batch->view.count; i++) {
        const struct redis_entry *entry = &batch->view.entries[i];
        const kv_bytes version = kv_result_version(stats, first_row + i);
        struct recent recent = {.written_us = kv_now_us(),
                                .end_ms = kv_result_end(stats, first_row + i),
                                .may_have_ttl =
                                    entry->life == REDIS_LIFE_KEPT && entry->ttl_ms != 0};
        redis_cache_forget(cache, entry->key);
        /* Scripts declare keys that seldom exist, and a busy list is often empty. */
        if (stats != NULL && version.size == 0 && batch->keys[i].copy == NULL) {
            recent.absent = true;
            (void)redis_cache_add(cache, entry->key, kv_slice_of(&recent, sizeof recent), NULL);
        }
        if (version.size == sizeof recent.version && entry->value.bytes.size <= VALUE_BYTES_MAX &&
            (entry->changed || batch->keys[i].needs_value)) {
            memcpy(recent.version, version.data, version.size);
            kv_buffer_clear(&bytes);
            kv_buffer_append(&bytes, &recent, sizeof recent);
            kv_buffer_append(&bytes, entry->value.bytes.data, entry->value.bytes.size);
            (void)redis_cache_add(cache, entry->key, kv_buffer_slice(&bytes), /* pins */ NULL);
        }
    }
    kv_buffer_close(&bytes);
}

bool gate_recent_guess(struct gate_batch *batch)
{
    for (struct gate_key *key = batch->keys; key < batch->keys + batch->key_count; key++) {
        struct recent recent;
        kv_slice bytes;
        if (!redis_cache_find(batch->queue->recent, key->key, /* pins */ NULL, &bytes)) {
            return false;
        }
        memcpy(&recent, bytes.data, sizeof recent);
        if (kv_now_us() - recent.written_us > AGE_US_MAX ||
            (recent.end_ms != 0 && recent.end_ms <= gate_unix_us() / 1000)) {
            return false;
        }
        kv_buffer_append(&key->guess, bytes.data, bytes.size);
    }
    return true;
}

/* An entry of any age is a better guess than that the key is absent. */
void gate_recent_guess_found(struct gate_batch *batch, struct gate_key *key)
{
    struct recent recent;
    kv_slice bytes;
    if (!redis_cache_find(batch->queue->recent, key->key, /* pins */ NULL, &bytes)) {
        return;
    }
    memcpy(&recent, bytes.data, sizeof recent);
    if (recent.end_ms == 0 || recent.end_ms > batch->view.now_ms) {
        kv_buffer_append(&key->guess, bytes.data, bytes.size);
    }
}

void gate_recent_add_entry(struct redis_view *view, const struct gate_key *key)
{
    const struct recent *recent = (const struct recent *)key->guess.data;
    if (key->guess.size == 0 || recent->absent) {
        (void)redis_view_add(view, key->key, /* stored */ NULL);
        return;
    }
    const kv_slice value = {key->guess.data + sizeof *recent, key->guess.size - sizeof *recent};
    struct redis_entry *entry = redis_view_add(view, key->key, &value);
    entry->version = kv_slice_of(recent->version, sizeof recent->version);
    entry->end_ms = recent->end_ms;
    entry->ttl_ms = recent->may_have_ttl ? REDIS_TTL_UNKNOWN : 0;
}
