/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_withdrawals: see the header. */
#include "oracle/core/oracle_withdrawals.h"

#include "multicast/base/assert.h"
#include "multicast/base/hash_table.h"

struct key {
    uint64_t clock, group, sequence;
};

struct oracle_withdrawal {
    struct key key;
    UT_hash_handle hh;
};

static struct key key_of(kv_message_id id)
{
    const kv_timestamp client = id.session.registered;
    return (struct key){client.clock.value, client.group.value, id.sequence};
}

static void forget_oldest(struct oracle_withdrawals *withdrawals)
{
    struct oracle_withdrawal *oldest = withdrawals->oldest;
    KV_ASSERT(oldest->hh.prev == NULL);
    HASH_DELETE(hh, withdrawals->oldest, oldest);
    kv_free(oldest);
}

void oracle_withdrawals_add(struct oracle_withdrawals *withdrawals, kv_message_id id)
{
    if (oracle_withdrawals_have(withdrawals, id)) {
        return;
    }
    struct oracle_withdrawal *added = kv_alloc(sizeof *added);
    added->key = key_of(id);
    HASH_ADD(hh, withdrawals->oldest, key, sizeof added->key, added);
    if (HASH_COUNT(withdrawals->oldest) > ORACLE_WITHDRAWALS_MAX) {
        forget_oldest(withdrawals);
    }
}

bool oracle_withdrawals_have(const struct oracle_withdrawals *withdrawals, kv_message_id id)
{
    const struct key key = key_of(id);
    struct oracle_withdrawal *found = NULL;
    HASH_FIND(hh, withdrawals->oldest, &key, sizeof key, found);
    return found != NULL;
}

void oracle_withdrawals_close(struct oracle_withdrawals *withdrawals)
{
    while (withdrawals->oldest != NULL) {
        forget_oldest(withdrawals);
    }
}
