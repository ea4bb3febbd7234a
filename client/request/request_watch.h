/* SPDX-License-Identifier: Apache-2.0 */
/* request_watch: the one loop that follows a watch, for kvctl and the gateway's HTTP and ZeroMQ
 * listeners. It may begin with the rows of the prefix, from a snapshot. Threads: the client's.
 *
 * Nodes keep only recent changes, so the listing collects them while the rows are read. Once that
 * buffer is full they wait at the nodes, and may end in a gap. A slow reader may block the owner
 * for any time, so a thread then collects, and renews the snapshot. */
#ifndef CLIENT_REQUEST_REQUEST_WATCH_H
#define CLIENT_REQUEST_REQUEST_WATCH_H

#include "client/format/encoding.h"
#include "client/lib/kv_cursor.h"
#include "client/lib/watch/kv_ordered.h"
#include "multicast/base/limits.h"

#include <jansson.h>
#include <pthread.h>

enum request_watched {
    REQUEST_WATCHED_ROW,    /* as a put, without group and index */
    REQUEST_WATCHED_END,    /* once, after the last row, or at the end of a history */
    REQUEST_WATCHED_CHANGE, /* or a gap */
    REQUEST_WATCHED_COMMIT, /* An ordered watch has a transaction in `commit`, or its final gap. */
    REQUEST_WATCHED_HIDDEN, /* a row or change of a reserved key was left out */
    REQUEST_WATCHED_NONE,   /* nothing has changed in the time */
    REQUEST_WATCHED_FAILED  /* the watch cannot go on; `status` says why */
};

/* An ordered watch with a nonzero `until_us` lists a kept history, and ends at the present. */
struct request_history {
    uint64_t until_us; /* Changes after this Unix time are left out. */
    size_t key_bytes;  /* Unless this is 0, so are keys of any other size. */
};

struct request_watch_query {
    kv_bytes prefix;
    bool all; /* without a prefix, also show the gateway's reserved keys */
    bool ordered, previous;
    const char *token; /* an ordered watch's token, whose positions count commands; or NULL */
    uint64_t since_us; /* Without a token, an ordered watch begins after this Unix time; or 0. */
    struct request_history history;
    uint64_t timeout_ms;
    size_t buffer_bytes; /* not 0: list the rows first, and collect so many changes meanwhile */
    uint32_t position_count;
    kv_watch_position positions[KV_GROUPS_MAX];
};

/* Zero-initialised, it can be closed. It must not be copied. */
struct request_watch {
    enum {
        REQUEST_WATCH_LIVE,
        REQUEST_WATCH_ROWS,
        REQUEST_WATCH_COLLECTED,
        REQUEST_WATCH_ENDED
    } phase;
    kv_status status;
    kv_client *client;
    kv_watch *watch;
    kv_ordered *ordered; /* If it is not NULL, it owns `watch`. */
    kv_commit commit;
    kv_change_details details; /* describes the last REQUEST_WATCHED_CHANGE */
    bool skips_reserved, previous;
    struct request_history history;
    uint64_t timeout_ms; /* A history fails if a partition is silent for this long. */
    uint64_t silent;     /* A bit is set for each partition that has been reported as silent. */
    kv_snapshot *snapshot;
    kv_cursor rows;
    uint32_t row;
    struct {
        bool runs;
        pthread_t thread;
        pthread_mutex_t mutex; /* protects the next two, and is held while the thread works */
        bool has_client, stops;
        pthread_cond_t stopped;
    } keeper;
    struct kv_buffer changes;
    size_t taken, bytes_max;
    uint32_t position_count;
    kv_watch_position positions[KV_GROUPS_MAX]; /* until it is live: after what has been given */
};

/* Blocks. Close the listing whatever the status is. */
kv_status request_watch_open(struct request_watch *listing, kv_client *client,
                             const struct request_watch_query *request);

/* Waits for a change for timeout_ms, and for a page of rows for the client's timeout. The bytes of
 * *ret are valid until the next call. */
enum request_watched request_watch_next(struct request_watch *listing, int timeout_ms,
                                        kv_change *ret);

/* Call this before writing a row to its reader. Do not use the client from then on, until the next
 * request_watch_next or request_watch_close. It does nothing after the last row. */
void request_watch_lend(struct request_watch *listing);

/* Return the positions at which a watcher resumes as a JSON string, or NULL while rows are still to
 * come. */
json_t *request_watch_positions(const struct request_watch *listing);

/* Return whether the reader has asked for this change of the last commit. */
bool request_watch_shows(const struct request_watch *listing, const kv_commit_change *change);

/* These describe the last REQUEST_WATCHED_CHANGE and REQUEST_WATCHED_COMMIT. */
json_t *request_watch_change_json(const struct request_watch *listing, enum kvctl_encoding encoding,
                                  const kv_change *change);
json_t *request_watch_commit_json(const struct request_watch *listing,
                                  enum kvctl_encoding encoding);

/* Return the event `silent` or `back` for one partition whose bit of `silent` this has changed, or
 * NULL if there is none. */
json_t *request_watch_silence_json(struct request_watch *listing);

/* Put the positions of a live watch into a query for another one. Return false if they do not tell
 * all, because it awaits a gap or its token has exceptions. */
bool request_watch_hand_over(const struct request_watch *listing, struct request_watch_query *ret);

json_t *kvctl_row_json(enum kvctl_encoding encoding, const kv_change *row);

void request_watch_close(struct request_watch *listing);

#endif
