/* SPDX-License-Identifier: Apache-2.0 */
/* kv_tx_internal: the state of an interactive transaction, for the files of this folder. All these
 * functions run inside of kv_try, on the client's thread. A failing one sets the client's error. */
#ifndef CLIENT_LIB_TX_KV_TX_INTERNAL_H
#define CLIENT_LIB_TX_KV_TX_INTERNAL_H

#include "client/lib/kv_internal.h"
#include "client/lib/kv_variant.h"
#include "partition/command/kv_number.h"

/* The search for a failure's cause must not hold up the caller for a whole timeout. */
#define TX_QUESTION_US 1000000

enum tx_write { TX_UNWRITTEN, TX_PUT, TX_DELETE, TX_INCR };

struct tx_key {
    bool read;
    uint8_t version_size; /* 0: it was absent */
    uint8_t version[KV_VERSION_BYTES];
    enum tx_write write;
    struct kv_buffer value;        /* TX_PUT: the new value */
    int64_t addend;                /* TX_INCR: the total of the increments */
    char sum[KV_NUMBER_BYTES_MAX]; /* TX_INCR: the text that the last read has given */
    size_t size;
    uint8_t bytes[];
};

struct tx_range {
    bool deletes; /* the transaction deletes the range; otherwise it has read it */
    struct wire_range range;
    uint8_t digest[WIRE_DIGEST_BYTES];
    uint8_t from[KV_KEY_BYTES_MAX], to[KV_KEY_BYTES_MAX];
};

/* The attempts of one kv_transact share this. */
struct tx_attempts {
    kv_client *client;
    uint64_t until_us, pause_us;
    uint32_t conflicts;
    uint64_t began_us, body_us; /* when the last attempt's body began, and how long it ran */
    uint64_t attempt_us;        /* as in kv_turn_wish */
    uint64_t first_read;        /* a hash of the body's address, and then of its first read too */
    bool has_read;
    struct kv_buffer uses;
    struct kv_turn_grant turn;
    kv_tx *tx; /* the last attempt */
};

struct kv_tx {
    kv_client *client;
    kv_status failure; /* the first one, which every later call returns */
    char error[KV_ERROR_BYTES_MAX];
    bool ended;
    kv_tx_details commit;
    uint32_t key_count, range_count;
    uint32_t guards, writes; /* keys and ranges */
    size_t read_bytes, written_bytes;
    bool has_life; /* a PUT or INCR has fixed the next two */
    uint32_t ttl_ms;
    kv_token session;
    kv_token lock;                /* zero: none */
    struct tx_attempts *attempts; /* NULL, unless kv_transact runs it */
    struct kv_buffer asked;       /* the whole range of each scan, as in wire_turn_add_use */
    struct wire_turn_use changed; /* the cause of the conflict, if `writes` is set */

    /* The state of the kv_tx_execute or kv_tx_commit that is running. */
    const kv_op *op;
    kv_result **ret;
    kv_status status;
    uint64_t until_us;
    uint32_t fetched_count;
    kv_result *fetched[KV_TXN_STEPS_MAX + 4]; /* that `rows` borrow from */

    /* These arrays are not cleared: only the elements below their counts are ever set. */
    struct tx_key *keys[KV_TXN_STEPS_MAX]; /* ascending */
    struct tx_range ranges[WIRE_RANGES_MAX];
    struct wire_row rows[KV_COMMAND_KEYS_MAX];
    uint32_t wanted[KV_COMMAND_KEYS_MAX]; /* the rows that must come from the store */
    kv_step steps[KV_TXN_STEPS_MAX + 1];
};

static inline kv_slice slice_of(kv_bytes bytes)
{
    return kv_slice_of(bytes.data, bytes.size);
}

static inline kv_bytes bytes_of(kv_slice slice)
{
    return kv_bytes_of(slice.data, slice.size);
}

static inline kv_slice name_of(const struct tx_key *key)
{
    return kv_slice_of(key->bytes, key->size);
}

static inline struct wire_range range_of_op(const kv_op *op, uint8_t room[WIRE_RANGE_ROOM_BYTES])
{
    return wire_range_fit((struct wire_range){slice_of(op->from), slice_of(op->to)}, room);
}

/* ---- kv_tx.c ---- */

/* Return the place in tx->keys of the first key that is not below this one. */
uint32_t kv_tx_place_of(const kv_tx *tx, kv_slice key);

/* Return the key's entry, or NULL if the transaction has not used it. */
struct tx_key *kv_tx_find(const kv_tx *tx, kv_slice key);

/* Copy a range's bound, and return the copy. */
kv_slice kv_tx_keep_bound(uint8_t to[KV_KEY_BYTES_MAX], kv_slice bound);

/* Note a range that the transaction deletes, or has read with this digest. */
kv_status kv_tx_add_range(kv_tx *tx, struct wire_range range, bool deletes,
                          struct wire_digest digest);

/* Return true if the transaction's own writes decide the key; then *ret is its row. */
bool kv_tx_is_overlaid(const kv_tx *tx, kv_slice key, struct wire_row *ret);

/* Add the transaction's increments to the first `count` of tx->rows. */
kv_status kv_tx_add_increments(kv_tx *tx, uint32_t count);

/* Execute an operation, or client->command. The transaction owns the result until
 * kv_tx_forget_fetched. */
kv_status kv_tx_fetch(kv_tx *tx, kv_op op, struct kv_variant variant, const kv_result **ret);
kv_status kv_tx_fetch_command(kv_tx *tx, kv_policy policy, const kv_result **ret);
void kv_tx_forget_fetched(kv_tx *tx);

/* [SN26] Execute client->command, a SCAN with versions whose bounds are in other memory. Say
 * whether the page is known to hold at one moment with all earlier reads. */
kv_status kv_tx_fetch_page(kv_tx *tx, const kv_result **ret, bool *ret_is_checked);

/* [SN12] Check that all reads so far hold at one moment. */
kv_status kv_tx_check(kv_tx *tx);

/* After a conflict whose cause is unknown, read everything again to find it. */
void kv_tx_find_cause(kv_tx *tx);

/* ---- kv_tx_turns.c: for the attempts of kv_transact ---- */

/* client->command is a read that the transaction is about to make. This may overwrite it. */
void kv_tx_before_read(struct tx_attempts *attempts);

/* Call these outside of kv_try, after the last attempt has had a conflict or has committed. */
void kv_tx_take_turn(struct tx_attempts *attempts);
void kv_tx_note_commit(struct tx_attempts *attempts);

/* ---- kv_tx_scan.c ---- */

/* Run a SCAN, SCAN_REVERSE, KEYS or COUNT, which kv_read_op has just accepted. */
kv_status kv_tx_scan(kv_tx *tx, const kv_op *op);

/* ---- kv_tx_errors.c: each sets the client's error, and returns the status ---- */

kv_status kv_tx_conflict(kv_tx *tx);
kv_status kv_tx_too_large(kv_tx *tx);

/* The attempt has had a conflict, and is the last. Call this outside of kv_try. */
kv_status kv_tx_give_up(kv_tx *tx);

/* An increment of this key has failed with KV_NOT_A_NUMBER or KV_OVERFLOW. */
kv_status kv_tx_bad_increment(kv_tx *tx, kv_status status, kv_slice key);

/* Name the key because of which this TXN has failed, if there is one. That may ask the oracle. */
kv_status kv_tx_explain(kv_tx *tx, const kv_op *txn, kv_status status, const kv_result *result);

#endif
