/* SPDX-License-Identifier: Apache-2.0 */
/* backup_key: the secret key of encrypted backups. Its file holds 64 hexadecimal digits.
 *
 * Wherever this folder takes a key, it is borrowed, and NULL means that none was given.
 * Threads. Any. */
#ifndef KV_BACKUP_BACKUP_KEY_H
#define KV_BACKUP_BACKUP_KEY_H

#include "multicast/file/file.h"

#define BACKUP_KEY_BYTES 32

struct backup_key {
    uint8_t bytes[BACKUP_KEY_BYTES];
};

/* Write a new random key durably, for its owner only. EXISTS: no key is ever replaced. IO. */
KV_MUST_CHECK enum status backup_key_create(const char *path, struct file_error *error);

/* From a file or a pipe. *ret is NULL if `path` is, or after INVALID. Destroying wipes the key. */
KV_MUST_CHECK enum status backup_key_read(const char *path, struct backup_key **ret,
                                          struct file_error *error);
void backup_key_destroy(struct backup_key **key);

/* Write a key's file into an open, empty file. IO, NO_SPACE. */
KV_MUST_CHECK enum status backup_key_write(const struct backup_key *key, int handle,
                                           const char *path, struct file_error *error);

#endif
