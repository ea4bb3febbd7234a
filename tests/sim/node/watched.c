/* SPDX-License-Identifier: Apache-2.0 */
/* watched: see the header. */
#include "tests/sim/node/watched.h"

#include <string.h>
#include <sys/param.h>

#include "tests/sim/node/os.h"

/* Both watches are judged up to their first gaps. */
static bool is_part_of(const struct watched *one, const struct watched *all, uint32_t key)
{
    const uint16_t listed = one->values[key][0];
    bool may_follow_gap = all->gap;
    for (uint32_t at = 0; at < all->count[key]; at++) {
        const uint32_t shared = MIN(one->count[key], all->count[key] - at);
        if ((all->gap || shared == one->count[key]) &&
            memcmp(&all->values[key][at], one->values[key], shared * sizeof(uint16_t)) == 0) {
            return true;
        }
        may_follow_gap = may_follow_gap && (listed == 0 || all->values[key][at] != listed);
    }
    return may_follow_gap;
}

void watched_check(const struct watched *watches, uint32_t count)
{
    const struct watched *all = &watches[0];
    for (const struct watched *one = all + 1; one < all + count; one++) {
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            if (!is_part_of(one, all, key)) {
                os_fail("watch", "the changes of key %u do not continue its listed value %u", key,
                        one->values[key][0]);
            }
        }
    }
}
