/* SPDX-License-Identifier: Apache-2.0 */
/* zmtp_story: all that a reader tells of some bytes, for tests and the fuzzer to compare. */
#ifndef KV_TESTS_ZMTP_STORY_H
#define KV_TESTS_ZMTP_STORY_H

#include "multicast/net/zmtp.h"

/* A letter for each event, then its bytes, when a ROUTER gets them `piece` at a time. The caller
 * closes it. */
static inline struct kv_buffer zmtp_story(kv_slice bytes, size_t piece)
{
    static const char letters[] = {[ZMTP_READY] = 'R',  [ZMTP_FRAME] = 'F',    [ZMTP_PING] = 'P',
                                   [ZMTP_PASSED] = 'X', [ZMTP_UNWANTED] = 'U', [ZMTP_BROKEN] = 'B'};
    struct kv_buffer story = {0};
    struct zmtp_reader reader = {.role = ZMTP_ROUTER};
    struct zmtp_event event = {0};
    for (size_t at = 0; at < bytes.size && event.why == NULL; at += piece) {
        kv_slice input =
            kv_slice_of(bytes.data + at, bytes.size - at < piece ? bytes.size - at : piece);
        while (event.why == NULL && (event = zmtp_read(&reader, &input)).kind != ZMTP_NOTHING) {
            kv_buffer_append(&story, &letters[event.kind], 1);
            kv_buffer_append(&story, event.bytes.data, event.bytes.size);
            kv_free(event.memory);
        }
    }
    zmtp_reader_close(&reader);
    return story;
}

#endif
