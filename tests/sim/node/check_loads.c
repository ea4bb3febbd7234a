/* SPDX-License-Identifier: Apache-2.0 */
/* check_loads: the check `loaded`. An engine that has loaded a state saves the same bytes again, so
 * no loader drops a field, even one that only a rare command reads. */
#include "partition/engine/engine_internal.h"
#include "tests/sim/node/os.h"

/* A gate is not saved, so the commands behind it may go on as they are loaded. These are the
 * hashes of such states. */
static struct kv_buffer gated;

OS_WRAP(engine_save_head, void, (const struct engine *engine, struct kv_buffer *ret), (engine, ret))
{
    const size_t at = ret->size;
    __real_engine_save_head(engine, ret);
    if (engine->gate.closed) {
        kv_buffer_append(&gated, &(uint64_t){engine_hash(ret->data + at, ret->size - at)},
                         sizeof(uint64_t));
    }
}

OS_WRAP(engine_load_head, enum status,
        (struct engine * engine, kv_slice bytes, const struct store_base *bases),
        (engine, bytes, bases))
{
    const enum status status = __real_engine_load_head(engine, bytes, bases);
    const uint64_t hash = engine_hash(bytes.data, bytes.size);
    if (status == STATUS_OK &&
        (gated.size == 0 || memmem(gated.data, gated.size, &hash, sizeof hash) == NULL)) {
        struct kv_buffer again = {0};
        __real_engine_save_head(engine, &again);
        if (!kv_slice_equal(kv_buffer_slice(&again), bytes)) {
            os_fail("loaded", "group %u saves another state than it has just loaded",
                    (unsigned)engine->group.value);
        }
        kv_buffer_close(&again);
    }
    return status;
}
