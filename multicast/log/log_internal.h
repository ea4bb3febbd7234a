/* SPDX-License-Identifier: Apache-2.0 */
/* log_internal: what the files of the log share.
 *
 * log_meta.c     the directory: lock, META, list of segments, first creation
 * log_segment.c  write: make segments, fill them with zeros ahead, place a batch, switch
 * log_recover.c  read: walk over all batches, judge what does not continue the chain, cut
 * log_browse.c   read batches again while the log is in use
 * log_rescue.c   notice lost files, and read what is left of a damaged log
 * log_sweep.c    what becomes of segments that were given up
 * log_syncer.c   the thread of log_sync_begin
 * log_verify.c   the same walk for a person, changing nothing */
#ifndef KV_LOG_LOG_INTERNAL_H
#define KV_LOG_LOG_INTERNAL_H

#include "multicast/base/failpoint.h"
#include "multicast/log/log.h"
#include "multicast/log/log_format.h"

/* A directory that is locked by us, and whose log it holds. */
struct log_directory {
    struct file_io *io;
    struct file_path path;
    struct log_identity identity;
    int lock; /* handle, or -1 */
};

/* An open segment. */
struct log_segment {
    int handle; /* or -1 */
    uint64_t number;
    uint64_t capacity;
    uint64_t position; /* where the next batch goes; a block behind it always fits, for the seal */
    uint64_t
        filled; /* bytes of the file; behind position zeros, or what it had as an older segment */
    uint64_t kept; /* bytes from its beginning for which the file system keeps room */
    struct file_path path;
};

/* Result of the walk over all segments. */
struct log_scan {
    uint64_t *numbers; /* of the segments, ascending */
    struct log_segment_header *headers;
    uint64_t *records_in; /* of each segment, without the log's own */
    size_t segment_count;
    struct log_chain chain; /* the last good batch */
    uint32_t last_flags;    /* of it */
    size_t last;            /* index of the segment that holds it, and will hold the next one */
    uint64_t position;      /* in that segment, behind it */
    uint64_t file_bytes;    /* of that segment */
    uint64_t torn_bytes;    /* behind position up to the last byte that is not zero */
    bool leftover;          /* a segment follows that was made but never used */
    uint64_t batches;
    uint64_t bytes; /* of the batches, headers and padding included */
    uint64_t records;
    uint64_t records_of_kind[LOG_RECORD_DISCARD + 1];
    uint64_t begin;            /* the first segment that is part of the log */
    uint64_t needed;           /* as the last log_need_from said; 0: there was none */
    size_t from;               /* index of the segment at which the walk began */
    size_t resume;             /* after a failure: index of the first segment past the damage */
    struct file_error warning; /* as log_warning */
    struct kv_buffer buffer;   /* scratch: one batch */
};

/* Reads the recovered records again, for log_next. */
struct log_reader {
    struct log_segment segment; /* position is that of the next batch */
    struct log_chain chain;     /* the last batch that was read */
    uint64_t last_sequence;     /* the last one to read */
    struct kv_buffer batch;
    uint64_t batch_offset;
    kv_slice records; /* of the batch, not yet returned */
};

/* Segments that were given up and are kept as NNNNNNNN.new, which no opening of the log leaves. */
struct log_spares {
    uint64_t numbers[LOG_SPARES_MAX];
    uint32_t count;
};

/* All that the thread of a sweep changes. */
struct log_sweep {
    uint64_t from, to; /* segments that were given up and still have their files */
    uint32_t keep;     /* so many of them become spares */
    struct log_spares surplus;
    enum status status;
    struct file_error error;
};

#define LOG_SEALED_SIZES 256

struct log {
    struct log_directory directory;
    uint64_t segment_bytes; /* of new segments */
    bool unsafe_no_sync;
    enum status poisoned;    /* STATUS_OK, or why nothing works any more */
    struct file_error error; /* text of it */
    struct log_segment segment;
    uint64_t first;  /* number of the first segment */
    uint64_t needed; /* as in log_scan */
    struct file_error warning;
    struct log_chain chain; /* the last batch written */
    uint64_t durable;       /* highest sequence known durable */
    bool unproven;          /* the last batch has records and no batch behind it */
    bool appended;          /* log_next is over */
    struct kv_buffer batch; /* room for the header, then the records appended since the last sync */
    uint32_t record_count;
    struct log_reader reader;
    struct log_spares spares;
    uint64_t
        next_kept; /* room in the next segment, a .new file until it is used; 0: none is made */
    /* By number, the sizes of the last sealed segments. One whose file had
     * been replaced has UINT64_MAX. */
    uint64_t sealed_bytes[LOG_SEALED_SIZES];
    struct log_sweep sweep;
    struct log_counters counters;
    struct log_syncer *syncer; /* NULL until it is needed */
    bool defers;               /* the batch that is being written is left to it */
    bool syncing;              /* the last batch, by it; as far as this thread knows */
};

/* --- log_syncer.c */

/* Unless it is open. False: there is no thread to be had. */
bool log_syncer_open(struct log *log, int bell_fd);
void log_syncer_start(struct log *log);

/* --- log_meta.c */

static inline uint64_t log_settings_segment_bytes(const struct log_settings *settings)
{
    return settings->segment_bytes != 0 ? settings->segment_bytes : LOG_SEGMENT_BYTES;
}

/* Lock the directory and read META. With `settings` it is made if there is none, and must be of
 * that cluster and node; with NULL nothing is made or changed, and STATUS_NOT_FOUND says that there
 * is no log. */
enum status log_directory_open(struct log_directory *ret, const char *path, struct file_io *io,
                               const struct log_settings *settings, struct file_error *error);

/* Release the lock. */
void log_directory_close(struct log_directory *directory);

/* The numbers of the segments, ascending; kv_free *ret. */
enum status log_directory_list(const struct log_directory *directory, uint64_t **ret,
                               size_t *ret_count, struct file_error *error);

/* Remove segments that were not finished. */
enum status log_directory_clean(const struct log_directory *directory, struct file_error *error);

enum status log_segment_path(const struct log_directory *directory, uint64_t number, bool finished,
                             struct file_path *ret, struct file_error *error);

enum status log_wal_path(const struct log_directory *directory, struct file_path *ret,
                         struct file_error *error);

/* --- log_segment.c */

/* Is there nothing but zeros behind the header of this segment? */
enum status log_segment_is_unused(struct file_io *io, const char *path, bool *ret,
                                  struct file_error *error);

/* Remove a segment, or turn it into a spare, and make that durable. It may be missing. */
enum status log_segment_remove(const struct log_directory *directory, uint64_t number, bool spare,
                               struct file_error *error);

/* Nothing is lost with a spare or a segment that was given up, so its absence is no failure. */
bool log_is_missing(struct file_io *io, const char *path);

/* Bytes by which a segment grows: a sixty-fourth. */
uint64_t log_fill_step(uint64_t capacity);

/* Make a segment, durable with its directory entry, and open it. Out of this spare; 0: a new file. */
enum status log_segment_create(const struct log_directory *directory,
                               const struct log_segment_header *header, uint64_t spare,
                               struct log_segment *ret, struct file_error *error);

/* Write a batch without records. flags: OPENING or CLOSING. */
enum status log_write_mark(struct log *log, uint32_t flags, struct file_error *error);

/* Write the batch in memory, and sync. */
enum status log_write_batch(struct log *log, struct file_error *error);

/* --- log_recover.c */

enum log_batch_state {
    LOG_BATCH_GOOD,
    LOG_BATCH_HEADER_BAD,  /* no header of a batch of this log, or the end of the file */
    LOG_BATCH_PAYLOAD_BAD, /* *ret_header is good */
};

/* Read the batch at a position; buffer holds it from its header on. The state is valid when
 * STATUS_OK is returned. */
enum status log_batch_read(const struct log_directory *directory, const struct log_segment *segment,
                           uint64_t position, struct kv_buffer *buffer,
                           struct log_batch_header *ret_header, enum log_batch_state *ret_state,
                           struct file_error *error);

/* Open a segment that exists and check its header against its name. */
enum status log_segment_open(const struct log_directory *directory, uint64_t number,
                             enum file_mode mode, struct log_segment *ret,
                             struct log_segment_header *ret_header, struct file_error *error);

/* Walk over all segments, changing nothing. log_scan_close in any case. */
enum status log_scan_run(const struct log_directory *directory, struct log_scan *scan,
                         struct file_error *error);

void log_scan_close(struct log_scan *scan);

/* Bring what was recovered to the disk, walk, cut a torn tail, and open the last segment for
 * writing. */
enum status log_recover(struct log *log, struct file_error *error);

/* log_rescue.c: fill `sealed_bytes` for a log that has just been recovered. */
void log_note_sealed_sizes(struct log *log);

#endif
