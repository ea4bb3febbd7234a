/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz_zmtp: any bytes behind any part of a handshake mean the same, wherever the reads end. */
#include "multicast/base/assert.h"
#include "tests/support/zmtp_story.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    const kv_slice hello = zmtp_hello(ZMTP_DEALER);
    struct kv_buffer bytes = {0};
    kv_buffer_append(&bytes, hello.data, data[0] < hello.size ? data[0] : hello.size);
    kv_buffer_append(&bytes, data + 2, size - 2);
    struct kv_buffer whole = zmtp_story(kv_buffer_slice(&bytes), bytes.size);
    struct kv_buffer pieces = zmtp_story(kv_buffer_slice(&bytes), data[1] + 1U);
    KV_ASSERT(kv_slice_equal(kv_buffer_slice(&whole), kv_buffer_slice(&pieces)));
    kv_buffer_close(&whole);
    kv_buffer_close(&pieces);
    kv_buffer_close(&bytes);
    return 0;
}
