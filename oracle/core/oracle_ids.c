/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_ids: see the header. */
#include "oracle/core/oracle_ids.h"

static void forget_oldest(struct oracle_ids *ids)
{
    struct oracle_noted *oldest = ids->oldest;
    KV_ASSERT(oldest->hh.prev == NULL);
    ids->digest -= XXH3_64bits(&oldest->id, sizeof oldest->id);
    HASH_DELETE(hh, ids->oldest, oldest);
    kv_free(oldest);
}

void oracle_ids_add(struct oracle_ids *ids, struct oracle_id id, uint64_t number)
{
    if (oracle_ids_find(ids, id) != NULL) {
        return;
    }
    struct oracle_noted *added = kv_alloc(sizeof *added);
    added->id = id;
    added->number = number;
    ids->digest += XXH3_64bits(&id, sizeof id);
    HASH_ADD(hh, ids->oldest, id, sizeof id, added);
    if (HASH_COUNT(ids->oldest) > ORACLE_IDS_MAX) {
        forget_oldest(ids);
    }
}

const struct oracle_noted *oracle_ids_find(const struct oracle_ids *ids, struct oracle_id id)
{
    struct oracle_noted *found = NULL;
    HASH_FIND(hh, ids->oldest, &id, sizeof id, found);
    return found;
}

void oracle_ids_clear(struct oracle_ids *ids)
{
    while (ids->oldest != NULL) {
        forget_oldest(ids);
    }
}
