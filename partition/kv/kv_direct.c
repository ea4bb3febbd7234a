/* SPDX-License-Identifier: Apache-2.0 */
/* kv_direct: see the header. */
#include "partition/kv/kv_direct.h"

#include "partition/kv/kv_internal.h"

void kv_direct_enable_tags(const struct machine *machine)
{
    kv_tags_begin(machine->state);
}

void kv_direct_lengthen_waits(const struct machine *machine, uint64_t extra_us)
{
    ((struct kv_machine *)machine->state)->calls.extra_wait_us = extra_us;
}

const struct calls_table *kv_direct_calls(const struct machine *machine)
{
    return &((const struct kv_machine *)machine->state)->calls.table;
}
