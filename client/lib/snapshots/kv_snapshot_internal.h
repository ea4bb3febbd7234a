/* SPDX-License-Identifier: Apache-2.0 */
/* kv_snapshot_internal: a snapshot from inside, for the files of libkv that open, read and renew
 * one. Threads: the client's. */
#ifndef CLIENT_LIB_SNAPSHOTS_KV_SNAPSHOT_INTERNAL_H
#define CLIENT_LIB_SNAPSHOTS_KV_SNAPSHOT_INTERNAL_H

#include <sodium.h>

#include "client/lib/history/kv_past.h"
#include "client/lib/kv_internal.h"
#include "client/lib/snapshots/kv_moment.h"

/* A name is "s" and, in base64url: u8 flags, each bound with its u16 size, and for each view u16
 * node, u64 id and, for a watch, u64 position. From this bit on, the flags count the partitions
 * before the first view. With NAME_PAST, a u64 time follows the flags. */
#define NAME_PAST        2U
#define NAME_FIRST_SHIFT 2
#define NAME_BYTES_MAX   (1 + 8 + 2 * (2 + KV_KEY_BYTES_MAX) + KV_GROUPS_MAX * 18)
#define NAME_ENCODING    sodium_base64_VARIANT_URLSAFE_NO_PADDING

struct kv_snapshot {
    kv_client *client; /* NULL: it was renewed, and has outlived its client */
    unsigned flags;
    struct wire_range range;
    uint64_t opener;
    struct kv_past past;   /* `at_us` is 0 in a snapshot of the present */
    uint64_t forks;        /* This was kv_forks in the process that opened or attached it. */
    uint64_t touched_us;   /* when every view was last asked */
    uint32_t first, count; /* The partitions from `first` up to `count` have its views. */
    struct client_view views[KV_GROUPS_MAX]; /* by group, as are the next two */
    uint64_t positions[KV_GROUPS_MAX];
    struct reply {
        bool pending;
        kv_status status;
        kv_result *result;
    } replies[KV_GROUPS_MAX];
    struct kv_renewal {
        bool is_on;
        atomic_bool is_dropped; /* the owner has left it to the client to close */
        uint64_t due_us;
        kv_snapshot *next;
    } renewal;
    uint8_t from[KV_KEY_BYTES_MAX], to[KV_KEY_BYTES_MAX];
    char name[1 + sodium_base64_ENCODED_LEN(NAME_BYTES_MAX, NAME_ENCODING)];
};

/* ---- kv_snapshot.c ---- */

/* Inside of kv_try: make a snapshot of the views that a scan of this range has opened. */
kv_snapshot *kv_snapshot_of_views(kv_client *client, struct wire_range range,
                                  const struct client_aim *views);

struct client_aim kv_snapshot_aim(const kv_snapshot *snapshot);

/* Narrow client->command, which is a SCAN, to the snapshot's range. */
void kv_snapshot_narrow(kv_snapshot *snapshot);

/* Return whether a read has failed with this status because the snapshot is lost. */
bool kv_snapshot_is_lost(const kv_snapshot *snapshot, kv_status status);

#define KV_SNAPSHOT_LOST_TEXT                                                                      \
    "unread for a minute or over a limit, or the node stopped or lost its replica"

/* ---- kv_renewal.c ---- */

/* Inside of kv_try: renew the snapshots that are due, and close the dropped ones. */
void kv_renewal_turn(kv_client *client);
kv_instant kv_renewal_due(const kv_client *client);

/* Take the snapshot off its client's list, if it is on it. */
void kv_renewal_stop(kv_snapshot *snapshot);

/* A closing client closes the views inside of kv_try, and later lets go of the snapshots. */
void kv_renewal_release_all(kv_client *client);
void kv_renewal_close(kv_client *client);

/* ---- kv_moment.c ---- */

/* Inside of kv_try: the first read of a listing has opened these. */
void kv_moment_take_views(struct kv_moment *moment, const struct client_aim *views);

#endif
