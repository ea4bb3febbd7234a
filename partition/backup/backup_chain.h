/* SPDX-License-Identifier: Apache-2.0 */
/* backup_chain: incremental backups. An increment stands for a whole backup file (backup_file.h),
 * and has only the bytes that its parent has not. The parent, a whole file or an increment, lies in
 * the same directory.
 *
 *   u64 magic  u64 the last 8 bytes that the parent stands for, which are its digest
 *   u64 bytes of the parent's name  name
 *   runs: u64 bytes, not 0  u64 where the parent has them; or all ones, and the bytes
 *   u64 0  u64 0
 *
 * All numbers are little endian, and nothing follows the two zeros.
 *
 * It needs no checksum of its own: what it stands for has one. And it knows nothing of rows, so it
 * serves every form of state.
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

/* Files of a chain: all are open at once, and damage to one loses those behind it. */
#define BACKUP_CHAIN_FILES_MAX 64

/* ---- Reading what a file stands for ---- */

struct backup_chain;

/* False also if it cannot be read. */
bool backup_is_increment(const char *path, const struct backup_key *key);

/* The path of the file that an increment names as its parent. NOT_FOUND: it is no increment. */
KV_MUST_CHECK enum status backup_find_parent(const char *path, const struct backup_key *key,
                                             struct file_path *ret, struct file_error *error);

/* Return whether a backup is incremental or encrypted, so that it cannot be read in place. */
bool backup_needs_expanding(const char *path);

/* Open an increment or a whole file. *ret is NULL unless OK. */
KV_MUST_CHECK enum status backup_chain_open(const char *path, const struct backup_key *key,
                                            struct backup_chain **ret, struct file_error *error);

/* Open only an increment's first run, which holds the head of the backup. This needs no parent, and
 * its time does not depend on the chain. */
KV_MUST_CHECK enum status backup_chain_open_front(const char *path, const struct backup_key *key,
                                                  struct backup_chain **ret,
                                                  struct file_error *error);
void backup_chain_close(struct backup_chain **chain);

uint64_t backup_chain_bytes(const struct backup_chain *chain);
uint32_t backup_chain_files(const struct backup_chain *chain);
bool backup_chain_has(const struct backup_chain *chain, const char *path);

KV_MUST_CHECK enum status backup_chain_read(const struct backup_chain *chain, uint64_t offset,
                                            void *ret, size_t size, struct file_error *error);

/* All of it, front to back, in pieces. */
KV_MUST_CHECK enum status backup_chain_walk(const struct backup_chain *chain,
                                            void (*each)(void *context, kv_slice piece),
                                            void *context, struct file_error *error);

/* Write the whole file that `path` stands for, decrypted. */
KV_MUST_CHECK enum status backup_chain_expand(const char *path, const struct backup_key *key,
                                              const char *whole, struct file_error *error);

/* ---- Writing an increment ---- */

struct backup_increment;

/* Reads all of the parent, and takes memory of up to an eighth of its size. FULL: its chain has all
 * its files. INVALID: `path`, where the increment is to go, is one of them; or there is a key,
 * but the parent is not encrypted. */
KV_MUST_CHECK enum status backup_increment_new(const char *parent, const char *path,
                                               const struct backup_key *key,
                                               struct backup_increment **ret,
                                               struct file_error *error);
void backup_increment_destroy(struct backup_increment **increment);

/* Borrowed as long as the increment lives. */
const struct backup_chain *backup_increment_parent(const struct backup_increment *increment);

/* Into this sink, which is borrowed until the end; the bytes of the whole backup; their end.
 * A backup that has failed may begin again. */
void backup_increment_begin(struct backup_increment *increment, struct backup_sink *sink);
void backup_increment_put(struct backup_increment *increment, kv_slice bytes);
void backup_increment_end(struct backup_increment *increment);

#endif
