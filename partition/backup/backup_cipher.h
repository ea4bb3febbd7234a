/* SPDX-License-Identifier: Apache-2.0 */
/* backup_cipher: the bytes of one backup file, full or incremental, which may be encrypted.
 *
 *   u64 magic of backup_file.h  u32 version 3  8 bytes fingerprint of the key  32 bytes salt
 *   blocks: 64 KiB encrypted with XChaCha20-Poly1305, then 16 bytes of tag
 *
 * The last block is shorter than the others, and may be empty. A block's nonce is its number, and
 * the file's own key is the BLAKE2b hash of its header under the backup key. So no block is valid
 * at another place or in another file, no file can be shortened, and reading works by offset.
 * Older versions report an unknown version and not damage, so they never prune such a file.
 *
 * Errors.    INVALID: the key is missing or wrong. CORRUPT, IO, NO_SPACE. `error` names the file.
 * Threads.   One at a time for each source and sink. */
#ifndef KV_BACKUP_BACKUP_CIPHER_H
#define KV_BACKUP_BACKUP_CIPHER_H

#include "multicast/file/file_writer.h"
#include "partition/backup/backup_key.h"

#define BACKUP_VERSION_ENCRYPTED   3
#define BACKUP_CIPHER_HEADER_BYTES 52
#define BACKUP_CIPHER_BLOCK_BYTES  ((size_t)64 * 1024)
#define BACKUP_CIPHER_TAG_BYTES    16

/* False also if it cannot be read. */
bool backup_is_encrypted(const char *path);

struct backup_source {
    struct file_path path;
    int handle;
    uint64_t bytes;               /* after decryption */
    struct backup_cipher *cipher; /* NULL: it is not encrypted */
};

/* A file that is not encrypted opens with any key. Close the source in any case. */
KV_MUST_CHECK enum status backup_source_open(struct backup_source *source, const char *path,
                                             const struct backup_key *key,
                                             struct file_error *error);
void backup_source_close(struct backup_source *source);

/* Exactly `size` bytes, which are authentic if the file is encrypted. */
KV_MUST_CHECK enum status backup_source_read(const struct backup_source *source, uint64_t offset,
                                             void *ret, size_t size, struct file_error *error);

struct backup_sink {
    struct file_writer *file;     /* borrowed; it keeps the failures */
    struct backup_cipher *cipher; /* NULL: without a key */
};

/* The file is complete after backup_sink_end. Close the sink in any case. */
void backup_sink_init(struct backup_sink *sink, struct file_writer *file,
                      const struct backup_key *key);
void backup_sink_put(struct backup_sink *sink, const void *data, size_t size);
void backup_sink_end(struct backup_sink *sink);
void backup_sink_close(struct backup_sink *sink);

#endif
