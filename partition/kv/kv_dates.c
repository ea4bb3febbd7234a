/* SPDX-License-Identifier: Apache-2.0 */
/* kv_dates: see the header. */
#include "partition/kv/kv_dates.h"

#include <string.h>
#include <sys/param.h>

#include "partition/command/receipt.h"
#include "partition/command/rights.h"

void kv_removals_add(struct kv_removals *removals, kv_slice key, kv_timestamp at)
{
    if (wire_is_receipt(key)) {
        return; /* [call-receipts.md, RC5] a COUNT omits receipts */
    }
    struct kv_removal *oldest = &removals->of[removals->count++ % KV_REMOVALS_MAX];
    kv_dates_raise(&removals->before, oldest->at);
    oldest->at = at;
    oldest->size = (uint8_t)MIN(key.size, sizeof oldest->key);
    memcpy(oldest->key, key.data, oldest->size);
}

kv_timestamp kv_removals_last(const struct kv_removals *removals, const struct wire_command *scan,
                              struct wire_range range)
{
    kv_timestamp last = removals->before;
    range.from.size = MIN(range.from.size, KV_REMOVAL_KEY_BYTES);
    for (uint32_t i = 0; i < KV_REMOVALS_MAX; i++) {
        const struct kv_removal *removal = &removals->of[i];
        const kv_slice key = kv_slice_of(removal->key, removal->size);
        if (kv_timestamp_compare(removal->at, last) > 0 && wire_range_has(range, key) &&
            (key.size == KV_REMOVAL_KEY_BYTES || wire_command_shows(scan, key))) {
            last = removal->at;
        }
    }
    return last;
}

void kv_dates_add_row(struct kv_dates *dates, kv_timestamp version, const struct kv_bond *bond,
                      kv_timestamp now)
{
    kv_dates_raise(&dates->changed, version);
    if (kv_bond_hides(bond, now)) {
        kv_dates_raise(&dates->changed, now);
    } else if (bond->end_ms != 0) {
        dates->first_end_ms =
            dates->first_end_ms == 0 ? bond->end_ms : MIN(dates->first_end_ms, bond->end_ms);
    }
}
