/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_ids: the most recent of some requests, each with a number. Attempts are ignored. Pure; one
 * thread at a time. */
#ifndef ORACLE_CORE_ORACLE_IDS_H
#define ORACLE_CORE_ORACLE_IDS_H

#include "multicast/base/hash_table.h"
#include "multicast/base/ids.h"

/* Beyond this the oldest is forgotten. */
#define ORACLE_IDS_MAX 4096

/* As the bytes of a hash key: without padding. */
struct oracle_id {
    uint64_t clock, group, sequence;
};

struct oracle_noted {
    struct oracle_id id;
    uint64_t number;
    UT_hash_handle hh;
};

/* Zero-initialise. */
struct oracle_ids {
    struct oracle_noted *oldest; /* uthash */
    uint64_t digest;             /* hash of the ids */
};

static inline struct oracle_id oracle_id_of(kv_message_id id)
{
    const kv_timestamp client = id.session.registered;
    return (struct oracle_id){client.clock.value, client.group.value, id.sequence};
}

/* One that is there keeps its number. */
void oracle_ids_add(struct oracle_ids *ids, struct oracle_id id, uint64_t number);
const struct oracle_noted *oracle_ids_find(const struct oracle_ids *ids, struct oracle_id id);

void oracle_ids_clear(struct oracle_ids *ids);

#endif
