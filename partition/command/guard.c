/* SPDX-License-Identifier: Apache-2.0 */
/* guard: see the header. */
#include "partition/command/guard.h"

#include "multicast/base/assert.h"
#include "partition/command/kv_number.h"

/* An absent key counts as 0, as it does for INCR. */
static bool number_of(const kv_slice *found, int64_t *ret)
{
    *ret = 0;
    return found == NULL || kv_number_parse(*found, ret);
}

bool wire_guard_holds(const struct wire_step *guard, const kv_slice *found)
{
    int64_t number;
    switch (guard->kind) {
    case WIRE_GUARD_EXISTS:
        return found != NULL;
    case WIRE_GUARD_ABSENT:
        return found == NULL;
    case WIRE_GUARD_EQ:
        return found != NULL && kv_slice_equal(*found, guard->value);
    case WIRE_GUARD_NE:
        return found == NULL || !kv_slice_equal(*found, guard->value);
    case WIRE_GUARD_LT:
        return found != NULL && kv_slice_compare(*found, guard->value) < 0;
    case WIRE_GUARD_GT:
        return found != NULL && kv_slice_compare(*found, guard->value) > 0;
    case WIRE_GUARD_AT_LEAST:
        return number_of(found, &number) && number >= guard->number;
    case WIRE_GUARD_AT_MOST:
        return number_of(found, &number) && number <= guard->number;
    case WIRE_GUARD_VERSION:
        return found == NULL
                   ? guard->value.size == 0
                   : kv_slice_equal(guard->value, kv_slice_of(found->data, WIRE_KEY_VERSION_BYTES));
#define X(NAME, ...) case WIRE_STEP_##NAME:
        WIRE_STEP_MAP(X)
#undef X
        break;
    }
    KV_UNREACHABLE();
}
