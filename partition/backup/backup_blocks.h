/* SPDX-License-Identifier: Apache-2.0 */
/* backup_blocks: finds the blocks of a node's snapshot that an earlier backup already has.
 *
 * The node hashes its snapshot in blocks of WIRE_BACKUP_BLOCK_BYTES. The client searches the
 * earlier backup for them at every byte offset, so rows that came or went shift nothing out of
 * reach. This is the algorithm of rsync with the search at the receiver, which leaves the node
 * without state. A block's hash is
 *
 *   u32 rolling hash, little endian   16 bytes SipHash-2-4
 *
 * Both depend on a seed that the client draws after the snapshot is taken, so nobody can store
 * values that collide. A final, shorter block has no hash and is always transferred.
 *
 * Ownership. Inputs are borrowed until the call returns. Threads. Any. */
#ifndef KV_BACKUP_BACKUP_BLOCKS_H
#define KV_BACKUP_BACKUP_BLOCKS_H

#include "multicast/wire/message_backup.h"
#include "partition/backup/backup_chain.h"
#include "partition/backup/backup_file.h"

#define BACKUP_BLOCK_HASH_BYTES 20
#define BACKUP_BLOCK_MISSING    UINT64_MAX

/* Append the hash of each whole block. */
void backup_blocks_hash(uint64_t seed, kv_slice blocks, struct kv_buffer *ret);

/* For each of the hashes, set an element of `ret_offsets` to where `parent` has that block within
 * `part`, or to BACKUP_BLOCK_MISSING. Takes 12 bytes of memory for each. CORRUPT, IO. */
KV_MUST_CHECK enum status backup_blocks_find(uint64_t seed, kv_slice hashes,
                                             const struct backup_chain *parent,
                                             struct backup_part part, uint64_t *ret_offsets,
                                             struct file_error *error);

#endif
