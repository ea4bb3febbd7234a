/* SPDX-License-Identifier: Apache-2.0 */
/* coder: see the header. */
#include "multicast/bft/counter/coder.h"

#include <endian.h>

kv_slice coder_take(struct coder *coder, size_t size)
{
    coder_require(coder, size <= coder->rest.size);
    if (coder->failed || size == 0) {
        return kv_slice_of("", 0);
    }
    const kv_slice taken = {coder->rest.data, size};
    coder->rest = (kv_slice){taken.data + size, coder->rest.size - size};
    return taken;
}

void coder_u64(struct coder *coder, uint64_t *value)
{
    uint64_t little = coder->out != NULL ? htole64(*value) : 0;
    coder_raw(coder, &little, sizeof little);
    if (coder->out == NULL) {
        *value = le64toh(little);
    }
}

void coder_u32(struct coder *coder, uint32_t *value, uint32_t max)
{
    uint32_t little = coder->out != NULL ? htole32(*value) : 0;
    coder_raw(coder, &little, sizeof little);
    if (coder->out == NULL) {
        coder_require(coder, le32toh(little) <= max);
        *value = coder->failed ? 0 : le32toh(little);
    }
}

void coder_bool(struct coder *coder, bool *value)
{
    uint8_t byte = coder->out != NULL && *value;
    coder_raw(coder, &byte, 1);
    if (coder->out == NULL) {
        coder_require(coder, byte <= 1);
        *value = byte == 1;
    }
}

void coder_slice(struct coder *coder, kv_slice *value, uint32_t max)
{
    uint32_t size = coder->out != NULL ? (uint32_t)value->size : 0;
    coder_u32(coder, &size, max);
    if (coder->out != NULL) {
        kv_buffer_append(coder->out, value->data, size);
    } else {
        *value = coder_take(coder, size);
    }
}

void coder_word(struct coder *coder, char *text, uint32_t size)
{
    kv_slice word = kv_slice_of_text(coder->out != NULL ? text : "");
    coder_slice(coder, &word, size - 1);
    if (coder->out != NULL) {
        return;
    }
    memset(text, 0, size);
    for (size_t i = 0; i < word.size; i++) {
        coder_require(coder, word.data[i] > ' ' && word.data[i] <= '~');
        text[i] = (char)word.data[i];
    }
}
