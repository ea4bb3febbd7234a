/* SPDX-License-Identifier: Apache-2.0 */
/* mirror_internal: what the files of a mirror share.
 *
 * The first failure is kept in the mirror. A function that returns a bool returns false once there
 * is one. */
#ifndef CLIENT_MIRROR_MIRROR_INTERNAL_H
#define CLIENT_MIRROR_MIRROR_INTERNAL_H

#include "client/lib/kv_cursor.h"
#include "client/mirror/position.h"
#include "client/mirror/settings.h"

#define MIRROR_TEXT_BYTES 1024

/* [MI7] The mirror asks for the source's present, and so writes its position, this often. */
#define MIRROR_TICK_US UINT64_C(1000000)

/* [MI15] The target cannot have this user. */
#define MIRROR_NO_NUMBER UINT16_MAX

/* The steps point into `bytes`. Both are allocated for the largest batch, and so never move. */
struct mirror_batch {
    kv_step *steps;
    uint32_t count;
    uint8_t *bytes;
    size_t used;
    size_t weight; /* an upper bound of the steps' size in a command */
};

/* A copy of one cluster's users, which is read again from `stale_us` on. */
struct mirror_users {
    struct wire_users table;
    uint64_t stale_us;
};

struct mirror {
    struct mirror_options options;
    kv_status status;
    char error[MIRROR_TEXT_BYTES];

    struct kv_buffer key;            /* the name of the position */
    struct kv_buffer stored;         /* the position's last known value; empty: there is none */
    struct mirror_position position; /* the next batch writes this */
    struct mirror_batch batch;
    uint64_t frozen_us;      /* when the target was last seen to be frozen */
    struct kv_buffer spared; /* [MI11] a hash of each leased key that a restore has skipped */

    uint64_t compare_at_us; /* [MI10] when the settings are compared next */
    uint32_t differences;   /* at the last comparison */
    /* [MI14] Each of these is reported once. */
    bool has_withheld_passwords, has_withheld_users, has_copied_users;
    bool has_changed_users; /* in the present round */
    uint64_t revoke_at_us;  /* [MI12] when revocations are repeated next */

    uint16_t numbers[WIRE_USER_NUMBERS]; /* [MI15] the target's by the source's; 0: unknown */

    uint64_t secure_until_us; /* [MI16] when the target's mutual TLS is checked next */
    uint64_t history_id; /* [MI17] the source's, as read before the last question for its present */
    /* [MI17] These describe the copy that a new one replaces, and so the target's record. */
    bool had_same_source, had_ended;

    /* [MI18] The source's rights decide which receipts of writes are copied. */
    struct mirror_users source_users, target_users;
    struct kv_buffer receipts_to; /* The comparison goes on below this key; empty: at the top. */
    struct kv_buffer stripped_room;
    kv_bytes stripped; /* the last receipt that has lost its answer */

    uint64_t source_id, target_id;
    bool is_new;    /* The run begins with a new position. */
    bool is_narrow; /* The source's history lacks the reserved keys. [MI6] */

    bool is_patient;     /* A failure that may pass is retried. */
    uint64_t waiting_us; /* when the present wait began; 0: there is none */
    uint64_t told_us;    /* when that wait was last reported; 0: never */
};

static inline kv_slice mirror_slice(kv_bytes bytes)
{
    return kv_slice_of(bytes.data, bytes.size);
}

static inline kv_bytes mirror_bytes(kv_slice slice)
{
    return kv_bytes_of(slice.data, slice.size);
}

/* ---- mirror.c ---- */

bool mirror_fail(struct mirror *mirror, kv_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void mirror_say(const struct mirror *mirror, enum mirror_tone tone, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Note that the mirror waits for this reason, and report that from time to time. Fail after an
 * interrupt, and with KV_UNAVAILABLE after the timeout, whatever the reason. */
bool mirror_wait(struct mirror *mirror, const char *reason);
void mirror_end_wait(struct mirror *mirror);

/* Take a call's status. Return true, after a pause, if the call must be repeated. */
bool mirror_retries(struct mirror *mirror, kv_client *client, kv_status status);

/* Fail, as mirror_retries does before the run, unless the status is KV_OK. */
bool mirror_accepts(struct mirror *mirror, const kv_client *client, kv_status status);

/* Let the client work for a moment. */
bool mirror_pause(struct mirror *mirror, kv_client *client);

/* Get a cursor's next page. False also at its end. */
bool mirror_next_page(struct mirror *mirror, kv_cursor *cursor, const kv_result **ret);

/* These describe the freezes of a cluster that share keys with one prefix. */
struct mirror_freeze {
    kv_freeze_kind own;
    bool is_mirrored; /* exactly this prefix */
    bool is_covered;  /* This prefix or a shorter one is frozen in any way. */
    bool has_shorter, has_longer;
    bool has_other_mirror;
};

/* The first function asks once, and the second one retries. */
kv_status mirror_read_freeze(kv_client *client, kv_slice prefix, struct mirror_freeze *ret);
bool mirror_find_freeze(struct mirror *mirror, kv_client *client, kv_slice prefix,
                        struct mirror_freeze *ret);

/* Read the target's position into `stored`, and also into `position`. */
bool mirror_fetch(struct mirror *mirror);
bool mirror_load(struct mirror *mirror);

/* This is mirror_list for either cluster. */
bool mirror_visit(struct mirror *mirror, kv_client *client, mirror_visitor *each, void *context);

/* ---- plan.c ---- */

/* MR3: fail unless the loaded position lets this mirror go on. */
bool mirror_check_position(struct mirror *mirror);

/* [MI6] Fail if the prefix has keys that a narrow history lacks. */
bool mirror_check_narrow(struct mirror *mirror);
bool mirror_refuse_narrow(struct mirror *mirror);

/* ---- batch.c ---- */

/* A put of `value`, or without one a delete. The expiry is Unix time, or 0. */
struct mirror_write {
    kv_bytes key;
    const kv_bytes *value;
    int64_t expiry_ms;
};

/* Return whether the batch would pass its usual size with this many further writes and bytes. */
bool mirror_batch_is_full(const struct mirror_batch *batch, uint32_t writes, size_t bytes);

/* Copy a write into the batch. Return false if one command cannot take it too. */
bool mirror_batch_add(struct mirror_batch *batch, struct mirror_write write);

/* Add a write that belongs to no transaction of the source, after a flush if the batch is full. */
void mirror_batch_put(struct mirror *mirror, struct mirror_write write);

/* MR2: write the batch, which may be empty, together with the position. */
bool mirror_flush(struct mirror *mirror);

/* ---- copy.c ---- */

/* One cluster's present row in a comparison. */
struct mirror_side {
    kv_cursor cursor;
    const kv_result *page;
    uint32_t row;
};

kv_bytes mirror_key_of(const struct mirror_side *side);

/* Return the row's expiry in Unix ms, or 0 for none. It is negative for a key with a lease. */
int64_t mirror_expiry_of(const struct mirror_side *side);

/* [MI4] Make the target's keys equal to the source's, as each page of those is read. */
bool mirror_copy(struct mirror *mirror);
bool mirror_target_has_keys(struct mirror *mirror, bool *ret);

/* [MI11] Return whether the first copy has skipped this key for its lease. */
bool mirror_spares(const struct mirror *mirror, kv_slice key);

/* ---- drift.c ---- */

/* [MI10] If that is due, compare the clusters' settings, and add the result to the batch. Call this
 * only between two transactions. `asked_us` is a Unix time before the call. */
bool mirror_maybe_compare(struct mirror *mirror, uint64_t asked_us);

/* programs.c: make the Lua programs of a standby of all keys those of the source. After a failure,
 * *ret_client is the one that has failed. */
kv_status mirror_copy_programs(struct mirror *mirror, kv_client **ret_client);

/* [MI12] If that is wanted and due, repeat the source's removals and revocations. Without `once`, a
 * failure is only a warning, because the next comparison reports what is left. */
bool mirror_maybe_revoke(struct mirror *mirror);

/* ---- protections.c ---- */

/* Ask whether each node that answers refuses clients without a certificate. */
enum mirror_security { MIRROR_OPEN, MIRROR_SECURED, MIRROR_SECURITY_UNKNOWN };
enum mirror_security mirror_security_of(kv_client *client);

/* [MI16] Fail if the target would expose the copy. The first function waits for an answer. The
 * second one asks only if that is due, and goes on without an answer. */
bool mirror_check_security(struct mirror *mirror);
bool mirror_maybe_check_security(struct mirror *mirror);

/* [MI17] Before a first comparison, note in `earlier` which history of the source the target has
 * followed, if any. `record` is the target's stored one, or empty. */
void mirror_recall_history(const struct mirror *mirror, kv_slice record,
                           const struct wire_histories *target, struct mirror_settings *earlier);

/* [MI17] Repeat the source's freezes and erasures since `earlier`, which is the last record. Call
 * this only at the source's present. A failure is the target's. */
kv_status mirror_copy_protections(struct mirror *mirror, const struct wire_wanted *source,
                                  const struct wire_wanted *target,
                                  const struct mirror_settings *earlier, bool *ret_has_changed);

/* ---- write_receipts.c: copies the receipts of writes [MI18] ---- */

/* Return whether the key is a write's receipt, and this mirror of a prefix copies such keys. */
bool mirror_is_write_receipt(const struct mirror *mirror, kv_bytes key);

/* Give such a receipt the value that the target may have, which lasts until the next call. Return
 * false if it is not copied. */
bool mirror_adapt_write_receipt(struct mirror *mirror, struct mirror_write *write,
                                bool is_beside_copied_key);

/* Compare both clusters' receipts: for the first copy, and at the present of a narrow history. */
bool mirror_copy_write_receipts(struct mirror *mirror);
bool mirror_follow_write_receipts(struct mirror *mirror);

/* ---- receipts.c: copies the receipts of calls [MI15] ---- */

/* Give a receipt its key at the target. Return false if it is not copied. */
bool mirror_rename_receipt(struct mirror *mirror, kv_bytes *key, uint8_t room[KV_KEY_BYTES_MAX]);

/* As a part of the first copy, replace the target's receipts by the source's. */
bool mirror_copy_receipts(struct mirror *mirror);

/* ---- users.c ---- */

/* Return a reader that reaches no key that anybody has. */
struct wire_user mirror_user_without_keys(kv_slice name);

/* [MI14] Return whether the target has mutual TLS, but anybody can add an admin at the source. */
bool mirror_distrusts_users(const struct mirror *mirror);

/* Say whether a user reaches no key of the prefix, only such keys, or also others. */
enum mirror_reach { MIRROR_REACHES_NOTHING, MIRROR_REACHES_ONLY, MIRROR_REACHES_MORE };
enum mirror_reach mirror_reach_of(const struct wire_user *user, kv_slice prefix);

/* Copy or restrict the users once. `followed` has the source's settings after
 * mirror_settings_follow, and the admin `spared` keeps its rights. *ret_client is the client that
 * has failed, if any has. */
kv_status mirror_update_users(struct mirror *mirror, const struct mirror_settings *followed,
                              const struct mirror_settings *earlier, kv_slice spared,
                              kv_client **ret_client);

#endif
