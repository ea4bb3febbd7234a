/* SPDX-License-Identifier: Apache-2.0 */
/* Checksums are stored and sent, so they must not depend on the processor or on the library. */
#include "multicast/base/checksum.h"
#include "tests/support/cases.h"

CASE(the_checksum_is_xxh3_at_every_size_and_alignment)
{
    static uint8_t bytes[5 * KV_CHECKSUM_WIDE_BYTES_MIN + 64];
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)XXH3_64bits(&i, sizeof i);
    }
    for (size_t size = 0; size + 64 <= sizeof bytes; size++) {
        const uint8_t *data = bytes + size % 61;
        assert_int_equal(kv_checksum(data, size, 0), XXH3_64bits(data, size));
        assert_int_equal(kv_checksum(data, size, ~size), XXH3_64bits_withSeed(data, size, ~size));
    }
}

CASES_MAIN(NULL, NULL)
