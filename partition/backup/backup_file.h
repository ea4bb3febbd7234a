/* SPDX-License-Identifier: Apache-2.0 */
/* backup_file: the images of all groups at one timestamp, as one file.
 *
 *   u64 magic  u32 version  u32 partitions  u64+u16 cut  u64 creation, microseconds since 1970
 *   u16 bytes of the cluster's name  name  u16 groups
 *   for each group, ascending from the oracle's 0:  u16 group  u64 bytes  u64 XXH3-64 of the image  image
 *   u64 XXH3-64 of all before                                                       all little endian, nothing behind it
 *
 * The name may be followed, within its bytes, by a NUL and an enum backup_security. Releases that do
 * not know this take the name to end at the NUL, and so can still restore the file.
 *
 * 1. It is written front to back under another name, FILE.partial, and gets its own when it is whole and durable. A pipe or a device takes
 *    the bytes as they come (file_writer.h).
 * 2. What reads it looks at all of it before anything counts: sizes are not believed before the bytes are there, each image and the whole
 *    must have their digests. What an image means is not looked at here (oracle/kvd/replica/state_image.h). */
#ifndef KV_BACKUP_BACKUP_FILE_H
#define KV_BACKUP_BACKUP_FILE_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/limits.h"
#include "multicast/base/status.h"
#include "multicast/file/file.h"
#include "partition/backup/backup_key.h"
#include "partition/backup/backup_progress.h"

#define BACKUP_VERSION 1
/* Of a store to which partitions were added: a u32 of how many stands behind `partitions`. */
#define BACKUP_VERSION_GROWN  2
#define BACKUP_NAME_BYTES_MAX 128

/* Did the cluster require mutual TLS? These numbers are stored. */
enum backup_security { BACKUP_UNRECORDED = 0, BACKUP_OPEN = 1, BACKUP_SECURED = 2 };

struct backup_head {
    uint32_t partitions; /* groups: one more */
    uint32_t added;      /* of them, since the store began */
    kv_timestamp cut;
    uint64_t created_us;
    char cluster[BACKUP_NAME_BYTES_MAX + 1];
    enum backup_security security;
};

/* Where the image of a group stands. */
struct backup_part {
    uint64_t offset, bytes, digest;
};

/* ---- Writing ---- */

struct backup_writer;

/* IO, NO_SPACE: error tells more; *ret is NULL. */
KV_MUST_CHECK enum status backup_writer_new(const char *path, const struct backup_head *head,
                                            struct backup_writer **ret, struct file_error *error);

/* The same as an increment (backup_chain.h), which is borrowed as long as the writer lives; NULL: whole.
 * With a key it is encrypted (backup_cipher.h). */
struct backup_increment;
KV_MUST_CHECK enum status backup_writer_new_since(struct backup_increment *increment,
                                                  const char *path, const struct backup_key *key,
                                                  const struct backup_head *head,
                                                  struct backup_writer **ret,
                                                  struct file_error *error);

/* The image of the next group follows: so many bytes, with this digest. Then all of it, in pieces. */
KV_MUST_CHECK enum status backup_writer_begin(struct backup_writer *writer, uint64_t bytes,
                                              uint64_t digest);

/* CORRUPT: the image that ends with this piece has another digest; or it is longer than was said. */
KV_MUST_CHECK enum status backup_writer_piece(struct backup_writer *writer, kv_slice piece);

/* All images are there: the file is made durable and gets its name. */
KV_MUST_CHECK enum status backup_writer_finish(struct backup_writer **writer,
                                               struct file_error *error);

/* Whatever was written is removed; if the file had failed, error says why. NULL inside is fine. */
void backup_writer_destroy(struct backup_writer **writer, struct file_error *error);

/* ---- Reading ---- */

struct backup_error {
    char text[512];
};

/* Read and check all of it, or all that an increment stands for;
 * parts[g] is group g's. progress may be NULL. IO; VERSION; CORRUPT: a person is told where and why.
 * INVALID: it is encrypted, and the key is missing or wrong. */
KV_MUST_CHECK enum status backup_file_check(const char *path, const struct backup_key *key,
                                            const struct backup_progress *progress,
                                            struct backup_head *ret,
                                            struct backup_part ret_parts[KV_GROUPS_MAX],
                                            struct backup_error *error);

/* Return whether a file that has been checked needs mutual TLS. One that does not record this needs
 * it if it has a user other than "admin", or if it cannot be read again. */
bool backup_file_is_secured(const char *path, const struct backup_key *key);

/* Only the head, and the id of the cluster; 0: it had none, as in version 0.1. No digest is checked.
 * Statuses as above. */
KV_MUST_CHECK enum status backup_file_peek(const char *path, const struct backup_key *key,
                                           struct backup_head *ret, kv_epoch *ret_id,
                                           struct backup_error *error);

#endif
