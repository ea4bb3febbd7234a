/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever records come over its socket, a counter answers each, and its last only rises. Each
 * record has its size in front. */
#include "multicast/base/assert.h"
#include "multicast/bft/counter/counter_file.h"
#include "tests/support/file_io_fault.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct file_io_fault *disk = file_io_fault_new(1);
    struct file_io *io = file_io_fault_io(disk);
    struct counter_file file;
    struct bft_position last = {0};
    const bool opened =
        file_make_directory(io, "/d", NULL) == STATUS_OK &&
        counter_file_make(io, "/d/state", (bft_public_key){{1}}, NULL) == STATUS_OK &&
        counter_file_open(io, "/d/state", &file, NULL) == STATUS_OK;
    KV_ASSERT(opened);
    for (struct coder input = {.rest = {data, size}}; coder_has_more(&input);) {
        struct kv_buffer answer = {0};
        struct counter_view view;
        struct attestation attestation;
        const enum status status = counter_file_serve(
            &file, coder_take(&input, coder_take(&input, 1).data[0]), &answer, NULL);
        struct coder coder = {.rest = kv_buffer_slice(&answer)};
        counter_code_view(&coder, &view);
        attestation_code(&coder, &attestation);
        KV_ASSERT(status == STATUS_OK && coder_is_done(&coder));
        if (attestation.kind > ATTESTATION_PROMISE && !attestation_is_note(attestation.kind)) {
            KV_ASSERT(attestation.mark.term > last.term ||
                      (attestation.mark.term == last.term && attestation.mark.index > last.index));
            last = attestation.mark;
        }
        kv_buffer_close(&answer);
    }
    counter_file_close(&file);
    file_io_fault_destroy(&disk);
    return 0;
}
