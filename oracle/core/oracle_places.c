/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_places: which keys are away from home, and where; how many in each partition; what has changed lately.
 *
 * Changes come in the order in which messages finish, which members may see differently; history keeps those with the largest
 * timestamps, so it comes out the same. */
#include "oracle/core/oracle_internal.h"

#include <string.h>

void oracle_places_init(struct oracle_places *places)
{
    *places = (struct oracle_places){.placed = store_new()};
    places->history = kv_alloc(ORACLE_HISTORY_MAX * sizeof(*places->history));
}

void oracle_places_clear(struct oracle_places *places)
{
    store_clear(places->placed, /* base */ NULL);
    memset(places->counts, 0, sizeof(places->counts));
    places->history_count = 0;
    placement_prune_clear(&places->prune);
}

void oracle_places_close(struct oracle_places *places)
{
    store_destroy(&places->placed);
    kv_free(places->history);
    placement_prune_clear(&places->prune);
}

bool oracle_find_placed(const struct oracle_machine *machine, kv_slice key, struct kv_map_row *ret)
{
    return !placement_is_outdated(&machine->directory.homes, key) &&
           store_get(machine->places.placed, key, ret);
}

bool oracle_is_placed(const struct oracle_machine *machine, kv_slice key)
{
    struct kv_map_row row;
    return oracle_find_placed(machine, key, &row);
}

kv_group_id oracle_place_of(const struct oracle_machine *machine, kv_slice key,
                            kv_timestamp *ret_version)
{
    struct kv_map_row row;
    if (oracle_find_placed(machine, key, &row)) {
        *ret_version = row.version;
        return oracle_owner_in(&row);
    }
    *ret_version = (kv_timestamp){0};
    return oracle_home_of(machine, key);
}

void oracle_remember(struct oracle_places *places, const struct oracle_change *change)
{
    uint32_t at = places->history_count;
    if (at == ORACLE_HISTORY_MAX) {
        if (kv_timestamp_compare(change->version, oracle_change_at(places, 0)->version) < 0) {
            return;
        }
        places->history_first = (places->history_first + 1) % ORACLE_HISTORY_MAX;
        at--;
    } else {
        places->history_count++;
    }
    while (at > 0 && kv_timestamp_compare(oracle_change_at(places, at - 1)->version,
                                          change->version) > 0) { /* rare, and then a few */
        *oracle_change_at(places, at) = *oracle_change_at(places, at - 1);
        at--;
    }
    *oracle_change_at(places, at) = *change;
}

void oracle_place(struct oracle_machine *machine, kv_slice key, kv_group_id group)
{
    struct oracle_places *places = &machine->places;
    const kv_group_id home = oracle_home_of(machine, key);
    struct oracle_change change = {
        .version = machine->context.timestamp, .to = group, .key_size = (uint16_t)key.size};
    struct kv_map_row row;
    memcpy(change.key, key.data, key.size);
    const bool was_placed = oracle_find_placed(machine, key, &row);
    if (was_placed) {
        change.from = oracle_owner_in(&row);
        places->counts[change.from.value]--;
    } else if (machine->command.op != WIRE_OP_CREATE) {
        change.from = home;
    }
    const bool is_away = group.value != 0 && !kv_group_equal(group, home);
    if (was_placed && !is_away) {
        (void)store_remove(places->placed, key);
    } else if (is_away) {
        const uint8_t value =
            (uint8_t)(group.value |
                      (wire_command_is_own(&machine->command) ? ORACLE_PLACED_OWN : 0));
        store_put(places->placed, key, kv_slice_of(&value, sizeof(value)), change.version);
        places->counts[group.value]++;
    }
    oracle_remember(places, &change);
}
