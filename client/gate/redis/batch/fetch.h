/* SPDX-License-Identifier: Apache-2.0 */
/* fetch: turns the pages that a pager wants into MGETs, and their answers into pinned pages.
 * Pure. */
#ifndef CLIENT_GATE_BATCH_FETCH_H
#define CLIENT_GATE_BATCH_FETCH_H

#include "client/gate/access/gate.h"
#include "client/collections/pager.h"
#include "multicast/base/limits.h"

/* Begins as zero. */
struct gate_fetch {
    uint32_t count; /* the last so many of the wanted pages are asked for */
    bool singly;    /* an answer was too large */
};

/* The operation for some of the wanted pages, of which there is one at least. It borrows `keys`. */
kv_op gate_fetch_next(struct gate_fetch *fetch, const struct redis_pager *pager,
                      kv_bytes keys[KV_BATCH_KEYS_MAX]);

/* Take its outcome. KV_OK: go on while pages are wanted. KV_NOT_FOUND: a page is missing.
 * KV_BUSY: the cache is full. Failures of the store. */
kv_status gate_fetch_take(struct gate_fetch *fetch, struct redis_pager *pager, kv_status status,
                          const kv_result *result);

#endif
