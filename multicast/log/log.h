/* SPDX-License-Identifier: Apache-2.0 */
/* log: the write-ahead log of a node, shared by all of its members: one sync serves all groups.
 *
 * Records are appended to a batch in memory; log_sync writes the batch behind the last one, in
 * zero-filled segments of LOG_SEGMENT_BYTES, and makes it durable with one fdatasync. The order of
 * records over all members is kept.
 *
 * On disk. DIR/LOCK (flock), DIR/META (format version, cluster, node, log id; checksummed, written
 *   once), DIR/wal/NNNNNNNN.seg. The log id is a random number made with the directory; it seeds
 *   the checksums of batches. Each segment begins with a checksummed header: magic, format version,
 *   cluster, node, log id, segment number, capacity, incarnation, sequence of its first batch,
 *   highest sequence known durable, hash of the batch before. A batch is a header {magic, flags,
 *   payload bytes, record count, cluster, node, incarnation, sequence, highest sequence known
 *   durable when it was written, hash of the previous batch, XXH3-64 of the payload, XXH3-64 of the
 *   header} and a payload of records {kind u8, 0 u8, group u16, bytes u32, payload}. It begins at a
 *   block of 4096 bytes and is padded to one with zeros (docs/internals/log.md). All
 *   little endian. Batches without records open an incarnation, close it in an orderly way, and
 *   seal a segment. docs/internals/log.md has the tables.
 * Recovery. Reads batches in sequence. The first bad batch is a torn tail if nothing valid behind
 *   it proves that it had been durable (the header of a later batch or segment with "highest
 *   durable" at or above it): it is cut off by overwriting with zeros. Otherwise it is corruption:
 *   log_open fails with STATUS_CORRUPT, changes nothing, and error.text names file, offset, groups
 *   if known and what to do. The incarnation rises with every opening, by a batch that also proves
 *   what was recovered.
 * Pruning. log_give_up gives up the segments before one of them. A record says so before a file goes, so a segment that is
 *   missing is known to have been given up, or it is corruption.
 *   Segments before the one named to log_need_from are expendable: if one is damaged, missing or
 *   unreadable, log_open gives it up with those before it, and log_warning says so.
 * Failure. A failed or short write or sync is fatal: the log is poisoned, every later call returns
 *   the same status, and nothing is retried. The node must end (exit status KV_EXIT_DISK in
 *   node.h).
 * Invariants. L1 what log_sync returned OK for is read back by every later log_open, in order.
 *             L2 a batch is read back whole or not at all.
 *             L3 a record of an older life of a recycled file is never read (incarnation, sequence
 *                and hash chain).
 *             L4 a directory entry is synced before the first batch that relies on it.
 *             L5 recovery drops no segment at or after the last durable log_need_from.
 * Threads.    One thread at a time. */
#ifndef KV_LOG_LOG_H
#define KV_LOG_LOG_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/status.h"
#include "multicast/file/file.h"

struct log;

/* Bytes of a segment: zero-filled ahead of the writing position, so that most syncs need not write
 * file metadata. */
#define LOG_SEGMENT_BYTES (64u * 1024 * 1024)

/* Version of all files of a node. */
#define LOG_FORMAT_VERSION 1

/* Version of META alone, behind log_fence. */
#define LOG_FORMAT_FENCED 2

/* What to do about damage. Nothing is guessed: what is lost may have been promised to others. */
#define LOG_ADVICE                                                                                 \
    "nothing was changed; delete nothing; if every group has a quorum without this node, move "    \
    "its directory aside; otherwise use 'kvd repair' (docs/operations/recovery.md)"

enum log_record_kind {
    LOG_RECORD_HARD_STATE = 1,
    LOG_RECORD_ENTRY = 2,
    LOG_RECORD_SNAPSHOT = 3,
    LOG_RECORD_DISCARD = 5 /* all of the group's records before it are void; 4 is the log's own */
};

struct log_record {
    enum log_record_kind kind;
    kv_group_id group;
    kv_slice payload; /* opaque here; node_records.c */
    uint64_t segment; /* log_next: the number of the segment that it stands in, */
    uint64_t offset;  /* and where its batch begins there */
};

/* Where a batch begins. */
struct log_place {
    uint64_t segment, offset;
};

struct log_settings {
    const char *directory; /* made if it does not exist, its parent must */
    kv_cluster_id cluster;
    kv_node_id node;
    uint64_t segment_bytes; /* a multiple of 4096 up to 1 GiB; 0: LOG_SEGMENT_BYTES */
    struct file_io *io;     /* NULL: the operating system; tests inject faults and power cuts */
    bool unsafe_no_sync;    /* benchmarks of everything else only */
};

/* Open or create. *ret is NULL unless STATUS_OK.
 * STATUS_LOCKED   another process has the directory.   STATUS_FOREIGN  it belongs to another
 * cluster or node.
 * STATUS_VERSION  written by another format version.   STATUS_CORRUPT  see Recovery. STATUS_IO,
 * STATUS_NO_SPACE, STATUS_INVALID. */
KV_MUST_CHECK enum status log_open(const struct log_settings *settings, struct log **ret,
                                   struct file_error *error);

/* Read the recovered records, once, in order, before the first append. The payload is valid until
 * the next call. STATUS_OK, or STATUS_END when all were read; errors as log_open; those of the disk
 * poison the log. */
KV_MUST_CHECK enum status log_next(struct log *log, struct log_record *ret,
                                   struct file_error *error);

/* Where the next batch goes: a record that is appended now will stand there or later. */
struct log_place log_place_now(const struct log *log);

/* Reads synced batches again while the log is in use. It holds a file and the last batch, so destroy
 * it when it is idle, and before the log is closed. */
struct log_browser;
struct log_browser *log_browser_new(struct log *log);
void log_browser_destroy(struct log_browser **browser);

struct log_batch {
    kv_slice records; /* for log_batch_next; valid until the next log_browse */
    uint64_t bytes;   /* that it takes in its file */
    struct log_place next;
};

/* Read the batch at a place that log_place_now, log_next or an earlier batch has named. No failure
 * poisons the log. NOT_FOUND: its segment was given up. CORRUPT: there is no good batch. IO. */
KV_MUST_CHECK enum status log_browse(struct log_browser *browser, struct log_place place,
                                     struct log_batch *ret, struct file_error *error);

/* Take the next record of a batch; false: there is none. */
bool log_batch_next(struct log_batch *batch, struct log_record *ret);

/* Add a record to the batch; it is copied. Grows the batch up to LOG_BATCH_BYTES_MAX, then syncs by
 * itself.
 * STATUS_OK or the status that poisoned the log; STATUS_TOO_LARGE above LOG_RECORD_BYTES_MAX, and
 * nothing was changed. */
KV_MUST_CHECK enum status log_append(struct log *log, const struct log_record *record);

/* Have the file system keep room for what was appended and for `bytes` more, so that nobody else who
 * writes to the disk can make their writes fail. False: the disk is full; the log is unharmed.
 * Costs a system call about once per MiB. */
bool log_reserve(struct log *log, uint64_t bytes);

/* Make everything appended durable. No-op when nothing was appended since the last one. */
KV_MUST_CHECK enum status log_sync(struct log *log, struct file_error *error);

/* The same, but another thread syncs, and then adds 1 to the eventfd `bell_fd`, which is the same in
 * all calls. Meanwhile records may be appended; they are not part of that sync. Any call that has to
 * write waits for it. A failed sync poisons the log, which log_status tells.
 *
 * log_sync_has_ended looks at the thread, or waits for it; log_is_syncing is what it said last.
 * log_syncer_close waits, and ends the thread, which log_close does too. */
KV_MUST_CHECK enum status log_sync_begin(struct log *log, int bell_fd, struct file_error *error);
bool log_sync_has_ended(struct log *log, bool wait);
bool log_is_syncing(const struct log *log);
void log_syncer_close(struct log *log);

/* Whether log_sync would have anything to do; and STATUS_OK, or what has poisoned the log. */
bool log_has_unsynced(const struct log *log);
KV_MUST_CHECK enum status log_status(const struct log *log, struct file_error *error);

/* The random number that was made with the directory: another one means another directory. Not 0. */
uint64_t log_id(const struct log *log);

/* How many batches have been made durable since the directory was made: until now, and before this opening. */
uint64_t log_synced(const struct log *log);
uint64_t log_recovered(const struct log *log);

/* Keep programs that know no feature levels out of the directory, durably: they look at the version of META before anything else, and would
 * take what they cannot read for damage. A failure leaves the log as it is. */
KV_MUST_CHECK enum status log_fence(struct log *log, struct file_error *error);

/* The number of the segment that the next batch goes to, unless it does not fit any more; and of the first one that there is.
 * A record that is appended now and synced in between stands in a segment from the one before to the one after. */
uint64_t log_segment_now(const struct log *log);
uint64_t log_segment_first(const struct log *log);

/* The first segment whose file is still there, though it may have been given up. */
uint64_t log_segment_first_on_disk(const struct log *log);

/* Give up all segments before `first`, which is not below log_segment_first and not above log_segment_now: syncs what was
 * appended. Whoever calls it needs no record in them any more.
 *
 * Their files stay, so that no batch waits for a removal; a sweep takes them away, and keeps up to
 * `spares` (LOG_SPARES_MAX at most) to be written over as later segments, which need no zeros then.
 *
 * log_sweep_begin is false if there is nothing to do. log_sweep_run may be called by another thread, beside all calls but log_close and
 * those of a sweep. log_sweep_end tells how it went; a failure poisons the log. */
KV_MUST_CHECK enum status log_give_up(struct log *log, uint64_t first, struct file_error *error);
bool log_sweep_begin(struct log *log, uint32_t spares);
void log_sweep_run(struct log *log);
KV_MUST_CHECK enum status log_sweep_end(struct log *log, struct file_error *error);

/* State that the caller could do without the segments before `first`, which is above
 * log_segment_needed and not above log_segment_now. They stay readable. Syncs; errors as log_sync. */
KV_MUST_CHECK enum status log_need_from(struct log *log, uint64_t first, struct file_error *error);
uint64_t log_segment_needed(const struct log *log); /* at least log_segment_first */

/* Which expendable segments log_open has dropped, and why; empty if none. The log owns the text. */
const char *log_warning(const struct log *log);

/* Return whether the file of a segment up to log_segment_now, or META, has been deleted,
 * replaced or visibly truncated. Neither reads the file. */
bool log_segment_is_lost(const struct log *log, uint64_t number);
bool log_meta_is_lost(const struct log *log);

/* Lock the directory again if the file LOCK has been deleted or replaced. */
void log_keep_lock(struct log *log);

/* Go on in a new segment. Without room for it this does nothing. Syncs; errors as log_sync. */
KV_MUST_CHECK enum status log_leave_segment(struct log *log, struct file_error *error);

/* As many segments as large values fill while one checkpoint is written. */
#define LOG_SPARES_MAX 4

/* Bytes of one batch, its header included: several of the largest entries. */
#define LOG_BATCH_BYTES_MAX (16u * 1024 * 1024)

/* Bytes of a record's payload: a batch without its header (80) and that of the record (8). */
#define LOG_RECORD_BYTES_MAX (LOG_BATCH_BYTES_MAX - 88)

/* Since open. */
struct log_counters {
    uint64_t syncs;
    uint64_t batches;
    uint64_t records;
    uint64_t bytes;        /* written, headers and padding included */
    uint64_t recovered;    /* records read at open */
    uint64_t cut_bytes;    /* of a torn tail, removed at open */
    uint64_t segments;     /* that there are */
    uint64_t last_sync_us; /* what the last one after log_sync_begin took */
};

struct log_counters log_counters(const struct log *log);

/* Close without syncing what was not synced; releases the lock. NULL inside is fine. Unless the log
 * is poisoned, a batch without records is written behind the last one, which proves that it had
 * been durable. */
void log_close(struct log **log);

/* Whose log a directory holds; nothing else is looked at, and nothing changed. NOT_FOUND: there is none. Others as log_open. */
KV_MUST_CHECK enum status log_owner(const char *directory, kv_cluster_id *ret_cluster,
                                    kv_node_id *ret_node, struct file_error *error);

/* These two are for a log that log_open finds CORRUPT. The first writes META again from a segment's
 * header, if it is missing or damaged, and returns whether it has. `fenced` is as for log_fence. */
bool log_mend_meta(const struct log_settings *settings, bool fenced);

/* Show `visit` each record that verifies, in order, and NULL where some may be missing. A record is
 * valid during that call. This changes nothing, and skips what it cannot read. */
typedef void log_rescuer(void *context, const struct log_record *record);
void log_rescue(const char *directory, log_rescuer *visit, void *context);

/* What a log on disk holds, for a person. */
struct log_verify_result {
    kv_cluster_id cluster;
    kv_node_id node;
    uint64_t incarnation; /* number of openings */
    uint64_t last_sequence;
    uint64_t first_segment;
    uint64_t segments;
    uint64_t batches; /* good ones; up to the first damaged one if there is one */
    uint64_t bytes;   /* of them, headers and padding included */
    uint64_t records; /* in them */
    uint64_t hard_states;
    uint64_t entries;
    uint64_t snapshots;
    uint64_t torn_bytes;       /* of a torn tail, which the next log_open will cut off */
    bool closed;               /* the last thing written was the mark of an orderly end */
    struct file_error warning; /* as log_warning after the next log_open */
    struct file_error error;   /* empty, or what was found first, as log_open would say it */
};

/* Check a log that nobody uses, offline, changing nothing. io: NULL for the operating system. *ret
 * is always filled in, as far as the check came. Statuses as log_open, and STATUS_NOT_FOUND when
 * there is no log. */
KV_MUST_CHECK enum status log_verify(const char *directory, struct file_io *io,
                                     struct log_verify_result *ret);

#endif
