/* SPDX-License-Identifier: Apache-2.0 */
/* backup_chain: reads and writes incremental backups. An increment expands to a full backup file
 * (backup_file.h), but stores only the bytes that its parent lacks. The parent is a full backup or
 * another increment, in the same directory. A chain is a file with all its ancestors.
 *
 *   header      u64 magic, u64 the parent's digest (the last 8 bytes of its expansion),
 *               u64 size of the parent's name, the name
 *   copied run  u64 size, u64 offset in the parent's expansion
 *   own run     u64 size, u64 BACKUP_RUN_OWN, the bytes
 *   end         u64 0, u64 0
 *
 * The expansion is the sequence of the runs, none of which is empty. All numbers are little endian,
 * and nothing follows the end.
 *
 * An increment needs no checksum, because its expansion has one. It describes bytes and not rows,
 * so it works for every format of state.
 *
 * The files of a chain are all encrypted with one key, or none is.
 *
 * Errors.    As in backup_cipher.h.
 * Ownership. Inputs are borrowed until the call returns.
 * Threads.   One at a time for each chain and increment. */
#ifndef MULTICAST_BACKUP_BACKUP_CHAIN_H
#define MULTICAST_BACKUP_BACKUP_CHAIN_H

#include "partition/backup/backup_cipher.h"

#define BACKUP_INCREMENT_MAGIC UINT64_C(0x31434e4942564b00) /* "\0KVBINC1" */
#define BACKUP_RUN_OWN         UINT64_MAX

/* A chain is limited because all its files are open at once, and because damage to one file loses
 * all later ones. */
#define BACKUP_CHAIN_FILES_MAX 64

/* ---- Reading a file's expansion ---- */

struct backup_chain;

/* Return whether the file is an increment; false if it cannot be read. */
bool backup_is_increment(const char *path, const struct backup_key *key);

/* Find the path of an increment's parent. NOT_FOUND: the file is not an increment. */
KV_MUST_CHECK enum status backup_find_parent(const char *path, const struct backup_key *key,
                                             struct file_path *ret, struct file_error *error);

/* Return whether a backup is incremental or encrypted, so that it cannot be read in place. */
bool backup_needs_expanding(const char *path);

/* Open an increment with its ancestors, or a full backup. *ret is NULL unless OK. */
KV_MUST_CHECK enum status backup_chain_open(const char *path, const struct backup_key *key,
                                            struct backup_chain **ret, struct file_error *error);

/* Open only an increment's first run, which holds the head of the backup. This needs no parent, and
 * its time does not depend on the chain. */
KV_MUST_CHECK enum status backup_chain_open_front(const char *path, const struct backup_key *key,
                                                  struct backup_chain **ret,
                                                  struct file_error *error);
void backup_chain_close(struct backup_chain **chain);

/* Return the size of the expansion, the number of files, and whether `path` is one of them. */
uint64_t backup_chain_bytes(const struct backup_chain *chain);
uint32_t backup_chain_files(const struct backup_chain *chain);
bool backup_chain_has(const struct backup_chain *chain, const char *path);

/* Read a range of the expansion. */
KV_MUST_CHECK enum status backup_chain_read(const struct backup_chain *chain, uint64_t offset,
                                            void *ret, size_t size, struct file_error *error);

/* Pass the whole expansion to `each`, in consecutive pieces. */
KV_MUST_CHECK enum status backup_chain_walk(const struct backup_chain *chain,
                                            void (*each)(void *context, kv_slice piece),
                                            void *context, struct file_error *error);

/* Write the expansion of `path`, decrypted, to the file `whole`. */
KV_MUST_CHECK enum status backup_chain_expand(const char *path, const struct backup_key *key,
                                              const char *whole, struct file_error *error);

/* ---- Writing an increment ---- */

struct backup_increment;

/* Prepare an increment that will be stored at `path`. This reads the whole parent, and takes memory
 * of up to an eighth of its size. FULL: the parent's chain has BACKUP_CHAIN_FILES_MAX files.
 * INVALID: `path` is in that chain, or a key is given but the parent is not encrypted. */
KV_MUST_CHECK enum status backup_increment_new(const char *parent, const char *path,
                                               const struct backup_key *key,
                                               struct backup_increment **ret,
                                               struct file_error *error);
void backup_increment_destroy(struct backup_increment **increment);

/* Return the parent's chain, which is valid until the increment is destroyed. */
const struct backup_chain *backup_increment_parent(const struct backup_increment *increment);

/* To write the increment, call begin, then put with the bytes of the full backup in order, and then
 * end. The sink is borrowed until the end. A backup that has failed may begin again. */
void backup_increment_begin(struct backup_increment *increment, struct backup_sink *sink);
void backup_increment_put(struct backup_increment *increment, kv_slice bytes);
void backup_increment_end(struct backup_increment *increment);

#endif
