/* SPDX-License-Identifier: Apache-2.0 */
/* fetch: see the header. */
#include "client/gate/redis/batch/fetch.h"

/* This limit on an answer's estimated size is well below what partitions may send each other. */
#define FETCH_BYTES_MAX (2 * 1024 * 1024)

/* Page i from the end. */
static const struct redis_wanted *wanted_at(const struct redis_pager *pager, size_t i)
{
    return (const struct redis_wanted *)(pager->wanted.data + pager->wanted.size) - 1 - i;
}

kv_op gate_fetch_next(struct gate_fetch *fetch, const struct redis_pager *pager,
                      kv_bytes keys[KV_BATCH_KEYS_MAX])
{
    const size_t wanted = pager->wanted.size / sizeof(struct redis_wanted);
    const size_t most = fetch->singly ? 1 : KV_BATCH_KEYS_MAX;
    size_t bytes = 0;
    for (fetch->count = 0; fetch->count < wanted && fetch->count < most; fetch->count++) {
        const struct redis_wanted *page = wanted_at(pager, fetch->count);
        bytes += page->name.size + page->bytes;
        if (fetch->count > 0 && bytes > FETCH_BYTES_MAX) {
            break;
        }
        keys[fetch->count] = gate_bytes(page->name);
    }
    return (kv_op){.code = KV_OP_MGET, .keys = keys, .count = fetch->count};
}

kv_status gate_fetch_take(struct gate_fetch *fetch, struct redis_pager *pager, kv_status status,
                          const kv_result *result)
{
    if (status == KV_TOO_LARGE && !fetch->singly) {
        fetch->singly = true;
        return KV_OK;
    }
    for (uint32_t i = 0; i < fetch->count && (status == KV_OK || status == KV_NOT_FOUND); i++) {
        if (!kv_result_present(result, i)) {
            status = KV_NOT_FOUND;
        } else if (!redis_cache_add(pager->cache, wanted_at(pager, i)->name,
                                    gate_slice(kv_result_value(result, i)), &pager->pins)) {
            status = KV_BUSY;
        }
    }
    pager->wanted.size -= fetch->count * sizeof(struct redis_wanted);
    return status;
}
