/* SPDX-License-Identifier: Apache-2.0 */
/* splits: see the header. */
#include "tests/sim/node/splits.h"

#include <stdio.h>
#include <string.h>

#include "client/lib/kv_directory.h"
#include "partition/kv/kv_machine.h"
#include "partition/placement/placement_splits.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/world.h"

#define BUCKET     0
#define ARRIVES_US (60 * OS_SECOND)

OS_WRAP(kv_machine_new, struct machine, (kv_group_id group, uint32_t partitions),
        (group, partitions))
{
    const struct machine machine = __real_kv_machine_new(group, partitions);
    if (world.splits) {
        kv_machine_set_part_keys(&machine, (uint32_t)os_between(1, 2));
    }
    return machine;
}

OS_WRAP(placement_splits_set, void,
        (struct placement_splits * splits, struct wire_passage passage, kv_slice edge),
        (splits, passage, edge))
{
    if (edge.size > 0) {
        os_count(COUNT_PARTS);
    }
    __real_placement_splits_set(splits, passage, edge);
}

OS_WRAP(placement_splits_load, bool,
        (struct placement_splits * splits, struct kv_le_reader *reader), (splits, reader))
{
    os_count(COUNT_SPLITS_LOADED);
    return __real_placement_splits_load(splits, reader);
}

void splits_begin(char names[][SPLITS_NAME_BYTES], uint32_t count)
{
    if (!world.splits) {
        return;
    }
    for (uint32_t key = 0; key < count; key++) {
        const size_t size = strlen(names[key]);
        for (unsigned n = 0; wire_bucket_of(kv_slice_of_text(names[key])) != BUCKET; n++) {
            (void)snprintf(names[key] + size, SPLITS_NAME_BYTES - size, "-%u", n);
        }
    }
    operator_insist("partition split on");
}

void splits_maybe_move(void)
{
    static struct wire_directory next;
    if (!world.splits || !os_one_in(4)) {
        return;
    }
    next = *hosts_map();
    const kv_group_id home = {(uint16_t)os_between(1, next.partitions)};
    if (!kv_group_set_has(next.wanted.retired, home)) {
        kv_client *client = clients_open(1000);
        next.wanted.version++;
        next.wanted.homes.of[BUCKET] = (uint8_t)home.value;
        (void)kv_directory_set(client, &next);
        kv_client_close(&client);
    }
}

void splits_end(void)
{
    const uint64_t until = os.now + ARRIVES_US;
    while (world.splits && hosts_map()->homes.of[BUCKET] != hosts_map()->wanted.homes.of[BUCKET]) {
        if (os.now > until) {
            os_fail("health", "a split bucket does not arrive");
        }
        os_sleep(100 * OS_MS);
    }
}
