/* SPDX-License-Identifier: Apache-2.0 */
/* kv_watches.h: watches in an event loop, the details of a change, ordered watches and history.
 * This is a part of kv.h, which includes it; the rules for threads, ownership and errors are
 * there. */
#ifndef KV_WATCHES_H
#define KV_WATCHES_H

#include "kv.h"

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

/* This is kv_watch_open without blocking. kv_watch_next then opens the watch, within the client's
 * timeout. kv_watch_status is KV_BUSY until then, and afterwards what kv_watch_open would have
 * returned. Close the watch also if that is a failure. */
kv_status kv_watch_begin(kv_client *client, kv_bytes prefix, const kv_watch_position *positions,
                         uint32_t count, kv_watch **ret);
kv_status kv_watch_status(const kv_watch *watch);

/* An event loop with a watch calls kv_watch_next with the timeout 0 until it returns false, in
 * place of kv_client_run. It then uses this in place of kv_client_timeout_ms. */
int kv_watch_timeout_ms(const kv_watch *watch);

/* A change has these details, in both kinds of watch. */
typedef struct kv_change_details {
    bool expired; /* The key was deleted because its TTL, expiry date or lease ran out. */
    /* The rest is zero unless the watch asks for previous values, and the key existed. */
    bool existed;
    kv_bytes previous;
    uint64_t previous_version;
    uint32_t previous_version_group;
} kv_change_details;

/* Return the details of the last change of kv_watch_next. They are valid until its next call. */
kv_change_details kv_watch_details(const kv_watch *watch);

/* Have the changes from now on carry their previous values. A change that was recorded without one
 * is a gap. This blocks, for the client's timeout at most. KV_REFUSED: the watch's prefix is not
 * within one of 'kvctl watch keep-previous' or 'kvctl keep-history'. */
kv_status kv_watch_ask_previous(kv_watch *watch);

/* ---- Ordered watches (docs/use/watches.md#ordered-watches) ----
 * An ordered watch gives whole transactions. After each one, a copy of its keys is in a state that
 * a serial execution of the committed transactions reaches. It is the client's one watch. */
typedef struct kv_ordered kv_ordered;

#define KV_ORDERED_PREVIOUS 1u /* as kv_watch_ask_previous */
/* The watch reads only a kept history, which lists each key of a deleted range. It gives one commit
 * without changes when it has passed all that came before the first kv_ordered_next. */
#define KV_ORDERED_HISTORY 2u
/* With KV_ORDERED_HISTORY: kv_ordered_expiry tells when a value expires. */
#define KV_ORDERED_EXPIRIES 4u

typedef enum kv_commit_kind {
    KV_COMMIT_PUT = 1,
    KV_COMMIT_DELETED,
    KV_COMMIT_DELETED_RANGE /* all keys from `key` to before `to`; an empty bound is none */
} kv_commit_kind;

typedef struct kv_commit_change {
    kv_commit_kind kind;
    kv_bytes key, value, to;
    kv_change_details details;
} kv_commit_change;

/* Apply the changes in their order. All of this is valid until the next kv_ordered_next. */
typedef struct kv_commit {
    bool gap;         /* The watch has ended, and kv_client_error says why. List the keys again. */
    uint64_t version; /* All its changes have it. A later transaction may have a lower one. */
    uint32_t version_group;
    uint32_t count;
    const kv_commit_change *changes;
} kv_commit;

/* Begin after a snapshot of this client with KV_SNAPSHOT_FOR_WATCH, after a token for this prefix,
 * or, if both are NULL, now. This blocks; each of its steps has the client's timeout. Failures are
 * as for kv_watch_open. */
kv_status kv_ordered_open(kv_client *client, kv_bytes prefix, kv_snapshot *snapshot,
                          const char *token, unsigned flags, kv_ordered **ret);

/* Return false if there was no transaction in the time (negative: without end). This runs the
 * client's other work as well, and has reads of its own in flight. */
bool kv_ordered_next(kv_ordered *ordered, int timeout_ms, kv_commit *ret);

/* Return the token that resumes after the last transaction, in any process. It is safe in a URL,
 * and valid until the next call. It is "" after a gap, or if the client is out of memory. */
const char *kv_ordered_token(kv_ordered *ordered);

/* Return the Unix time in ms at which the value of the last commit's change i expires. A TTL is
 * given as such a time. It is 0 if there is none, or without KV_ORDERED_EXPIRIES. */
#define KV_EXPIRY_LEASE (-2) /* The value lasts as long as a lease. */
int64_t kv_ordered_expiry(const kv_ordered *ordered, uint32_t i);

/* This is as kv_watch_silence_ms. The watch gives nothing while any partition is silent. */
uint64_t kv_ordered_silence_ms(const kv_ordered *ordered, uint32_t partition);

void kv_ordered_close(kv_ordered **ordered);

/* ---- History (docs/use/history.md) ----
 * Times are Unix microseconds by the leaders' clocks, as versions are. These functions block.
 * KV_REFUSED: the keys are not within one kept prefix.
 * KV_SNAPSHOT_TOO_OLD: the history is incomplete, and kv_client_error names its oldest moment. */

#define KV_HISTORY_FORGET 1u /* discard what has been kept, and begin again */
#define KV_HISTORY_OFF    2u /* discard it, and keep no more */

/* Keep the prefix's changes for this long, in at most this many bytes of each partition. A limit of
 * 0 stays as it is; a new prefix needs an age, and has 1 GiB by default. This needs an admin.
 * It returns when every partition follows the setting. KV_NOT_FOUND: the prefix is not kept. */
kv_status kv_history_keep(kv_client *client, kv_bytes prefix, uint64_t age_ms, uint64_t bytes_max,
                          unsigned flags);

typedef struct kv_history_facts {
    uint64_t age_ms, bytes_max;
    uint64_t bytes;    /* in one replica of each partition, together */
    uint64_t since_us; /* the oldest moment that is known; 0: a partition records nothing */
} kv_history_facts;

/* Describe the history that has this prefix. */
kv_status kv_history_describe(kv_client *client, kv_bytes prefix, kv_history_facts *ret);

/* Open a snapshot of the range as it was at that time, with whole transactions. It is used like any
 * other, but begins no watch. A read goes through the prefix's changes since then, in steps that
 * each have the client's timeout. KV_INVALID: the time is in the future. */
kv_status kv_snapshot_open_at(kv_client *client, kv_bytes from, kv_bytes to, uint64_t unix_us,
                              kv_snapshot **ret);

/* Begin an ordered watch after that time; with 0, at the oldest moment that is known. */
kv_status kv_ordered_open_since(kv_client *client, kv_bytes prefix, uint64_t unix_us,
                                unsigned flags, kv_ordered **ret);

#if defined(__GNUC__)
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
