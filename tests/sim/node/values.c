/* SPDX-License-Identifier: Apache-2.0 */
/* values: see the header. */
#include "tests/sim/node/values.h"

#include <endian.h>
#include <inttypes.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "tests/sim/node/os.h"

/* watched.h keeps a value in 16 bits. */
#define VALUES_MAX UINT16_MAX

struct version {
    uint64_t clock;
    uint32_t group;
};

static struct value {
    uint64_t end_ms;
    bool is_seen; /* The key and the version are known. */
    uint32_t key;
    struct version version;
} values[VALUES_MAX + 1];

static uint32_t last_value;
static uint64_t time_offset_us; /* from virtual time to the cluster's; 0: not known */

uint32_t values_new(uint64_t end_ms)
{
    KV_ASSERT(last_value < VALUES_MAX);
    last_value++;
    values[last_value].end_ms = end_ms;
    return last_value;
}

bool values_has_date(uint32_t value)
{
    return values[value].end_ms != 0;
}

static bool has_version(const struct value *value, uint32_t key, struct version version)
{
    return value->is_seen && value->key == key && value->version.clock == version.clock &&
           value->version.group == version.group;
}

static void see_version(uint32_t key, uint32_t value, struct version version)
{
    if (value > last_value) {
        os_fail("versions", "key %u has the value %u, which nobody has written", key, value);
    }
    struct value *seen = &values[value];
    if (has_version(seen, key, version)) {
        return;
    }
    if (seen->is_seen) {
        os_fail("versions",
                "the value %u of key %u has the versions %" PRIu64 ".%u and %" PRIu64 ".%u", value,
                key, seen->version.clock, seen->version.group, version.clock, version.group);
    }
    for (uint32_t other = 1; other <= last_value; other++) {
        if (has_version(&values[other], key, version)) {
            os_fail("versions", "the values %u and %u of key %u have the same version", other,
                    value, key);
        }
    }
    seen->is_seen = true;
    seen->key = key;
    seen->version = version;
}

void values_see_row(uint32_t key, uint32_t value, const kv_result *result, uint32_t row)
{
    const kv_bytes bytes = kv_result_version(result, row);
    const uint64_t end_ms = (uint64_t)kv_result_end(result, row);
    if (bytes.size != (value == 0 ? 0 : KV_VERSION_BYTES)) {
        os_fail("versions", "the value %u of key %u has a version of %zu bytes", value, key,
                bytes.size);
    }
    if (value == 0) {
        return;
    }
    uint64_t clock = 0;
    uint16_t group = 0;
    memcpy(&clock, bytes.data, sizeof clock);
    memcpy(&group, (const uint8_t *)bytes.data + sizeof clock, sizeof group);
    see_version(key, value, (struct version){be64toh(clock), be16toh(group)});
    if (end_ms != values[value].end_ms) {
        os_fail("versions", "the value %u of key %u has the date %" PRIu64 " instead of %" PRIu64,
                value, key, end_ms, values[value].end_ms);
    }
}

void values_see_change(uint32_t key, uint32_t value, const kv_change *change)
{
    if (change->kind == KV_CHANGE_PUT) {
        see_version(key, value, (struct version){change->version, change->version_group});
    }
}

void values_note_time(uint64_t timestamp_us)
{
    time_offset_us = timestamp_us - os.now;
}

uint64_t values_time_us(void)
{
    return time_offset_us == 0 ? 0 : os.now + time_offset_us;
}
