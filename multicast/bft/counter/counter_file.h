/* SPDX-License-Identifier: Apache-2.0 */
/* counter_file: a counter whose state is on the disk before an attestation leaves.
 *
 * The file has the same state twice, each in a sector with a checksum; the newer whole one counts.
 * Alternating between two states would be unsafe: damage to the newer one looks like a torn write,
 * and going back to the older one attests a position twice [bft.md, rule 16].
 *
 * Ownership.  `path` and `io` (NULL: the operating system) outlive it. Threads: one at a time. */
#ifndef KV_COUNTER_COUNTER_FILE_H
#define KV_COUNTER_COUNTER_FILE_H

#include "multicast/bft/counter/counter.h"
#include "multicast/file/file.h"

struct counter_file {
    struct file_io *io;
    const char *path;
    int handle;
    uint64_t writes; /* since it was made */
    struct counter counter;
};

/* Make a file with a new key, in place of whatever is there. Statuses of file.h. */
KV_MUST_CHECK enum status counter_file_make(struct file_io *io, const char *path,
                                            bft_public_key service, struct file_error *error);

/* Read the file without opening it for signing. NOT_FOUND, CORRUPT, IO. */
KV_MUST_CHECK enum status counter_file_read(struct file_io *io, const char *path,
                                            struct counter_file *ret, struct file_error *error);

/* Open the file for signing. The caller ensures that nobody else has the file open, and closes it
 * even after a failure. */
KV_MUST_CHECK enum status counter_file_open(struct file_io *io, const char *path,
                                            struct counter_file *ret, struct file_error *error);
void counter_file_close(struct counter_file *file);

/* Append the answer to the bytes of a request: the view, then the attestation, which is of kind
 * NONE for junk and for what is refused. IO, NO_SPACE: nothing is appended, and the counter must
 * not be used any more. */
KV_MUST_CHECK enum status counter_file_serve(struct counter_file *file, kv_slice request,
                                             struct kv_buffer *ret, struct file_error *error);

#endif
