/* SPDX-License-Identifier: Apache-2.0 */
/* calls_internal: one attempt of a batch. calls_run.c has the overlay and the outcome,
 * calls_inside.c what a procedure can do, calls_list.c its listings, calls_receipt.c its
 * receipt, calls_finding.c the keys that it needs, calls_first.c its result, and calls_ahead.c the
 * threads of the mode `auto`. */
#ifndef PARTITION_CALLS_CALLS_INTERNAL_H
#define PARTITION_CALLS_CALLS_INTERNAL_H

#include <setjmp.h>
#include <stdatomic.h>

#include "multicast/base/hash_table.h"
#include "multicast/base/prng.h"
#include "multicast/turns/turns_runner.h"
#include "partition/calls/calls_result.h"
#include "partition/calls/calls_run.h"

/* A key that a call of the batch has named or touched. Its lock guards the rest, or the attempt's
 * mutex if calls run ahead. */
struct calls_row {
    struct turns_lock lock;
    bool changed, present;
    bool is_fetched; /* [LP21] The row is not changed, but has its stored value. */
    uint64_t writer; /* [FR5] the number of the last call that has changed it */
    struct kv_buffer value;
    uint64_t end_ms;                   /* as in calls_change */
    const struct calls_task *named_by; /* the last one, before any has begun */
    uint64_t readers, writers; /* sets of the calls that run ahead; a writer may only intend to */
    UT_hash_handle hh;
    uint8_t key[];
};

/* A row as one call sees it. */
struct calls_touch {
    struct calls_row *row;
    bool alone, known, changed;
    kv_text value;
    uint64_t end_ms; /* as in calls_change, if the row is changed */
    /* The call has seen the value that it found, or else has only added `amount` to it. */
    bool is_read, is_sum;
    int64_t amount;
    uint64_t fingerprint; /* that value's fingerprint, in a first run */
    UT_hash_handle hh;
};

/* The value of a receipt begins so. The procedure's text follows. */
struct calls_receipt_head {
    uint8_t number[sizeof(uint64_t)]; /* big endian */
    uint8_t hash[16];
    uint8_t bits; /* those of receipt.h that describe the answer */
};

struct calls_receipt {
    struct calls_receipt_head head; /* as this call would write it */
    struct calls_touch *touch;      /* NULL: it has not been read */
    uint8_t bits;                   /* those of the answer */
};

struct calls_task {
    struct turns_task task; /* first */
    kv_call call;
    struct calls_attempt *attempt;
    const struct calls_call *asked;
    struct turns_name *names;
    enum wire_verdict verdict;
    uint8_t kind; /* WIRE_RECEIPT_ERROR, WIRE_RECEIPT_JSON or WIRE_NEEDS, if it is DECLINED so */
    struct kv_buffer text, signals;
    struct kv_buffer error; /* the beginning of the text of its mistake or limit */
    struct turns_row row;
    struct calls_receipt receipt;
    uint64_t own_ns; /* the time of its last run, without its waits for calls that run ahead */

    /* While it runs. */
    jmp_buf out;
    struct calls_touch *touches; /* uthash, by key */
    struct calls_block *blocks;
    uint8_t *spare; /* the unused beginning of a block */
    size_t spare_bytes;
    size_t memory;
    uint64_t waited_ns;
    kv_text argument, answer;
    struct kv_buffer page, changes; /* scratch of a listing, which may be left at any point */
    uint32_t depth;
    bool refusal_may_pass; /* DECLINED comes from the cluster's state, not from the procedure */
    bool must_repeat;      /* [LP21] the call runs again without a pipeline */
    /* A first run needs these for its result. */
    bool uses_time, is_unfit, has_offended;
    size_t read_cost;
    struct kv_buffer listings; /* as reads */
    struct calls_finding {
        kv_slice reach;         /* [FK1] a list of needs.h */
        bool knows_reach;       /* The program has run, so an empty reach is its own. */
        struct kv_buffer needs; /* [FK2] a list of `count` keys */
        uint32_t count;
        bool has_stored; /* The run has put or added something, perhaps only by a note. */
    } finding;
    struct kv_prng prng;
    struct calls_script *script; /* NULL unless it is a Lua call that uses a process */
};

struct calls_attempt {
    struct calls_batch *batch;
    const struct calls_setting *setting;
    enum turns_mode mode;
    pthread_mutex_t mutex;     /* guards `rows` */
    struct calls_row *rows;    /* uthash: the overlay */
    atomic_size_t keys, bytes; /* totals of the calls that have ended */
    struct calls_ahead *ahead; /* NULL: no call runs ahead */
    size_t new_rows, fetched_bytes;
    struct calls_pipeline { /* [LP21] calls that a process has run before their turn here */
        struct calls_process *process; /* NULL: there are none */
        struct wire_reader frames;
        const struct calls_task *next; /* the call whose frames come first */
        bool is_spent;
        bool is_closed; /* The remaining calls go to a process one by one. */
    } pipeline;
    struct calls_task tasks[];
};

/* Return the row of a key. Any thread may call this. */
struct calls_row *calls_row_of(struct calls_attempt *attempt, kv_slice key);

/* Run the procedure, up to its verdict and its answer. PUT_OFF: the attempt cannot go on. Then
 * forget what it has touched. */
void calls_inside_run(struct calls_task *task);
void calls_inside_forget(struct calls_task *task);

/* Return a copy with a NUL after it, which lasts as long as this run of the call. It is not
 * charged, so this never ends the call. */
kv_text calls_inside_copy(struct calls_task *task, kv_slice bytes);

/* Return zeros that last as long, and are not charged either. */
void *calls_inside_allocate(struct calls_task *task, size_t size);
/* Forget the call's writes and signals. */
void calls_inside_drop_changes(struct calls_task *task);
/* Begin the random numbers of a call. */
void calls_inside_seed(struct kv_prng *prng, const struct calls_call *call);
/* Return the Unix time in milliseconds that is this long after the call's time. */
uint64_t calls_inside_date(const struct calls_task *task, uint64_t ttl_ms);

/* The following functions are for a call that runs, and each may end it. */
static inline struct calls_task *calls_task_of(kv_call *call)
{
    return (struct calls_task *)(void *)((char *)call - offsetof(struct calls_task, call));
}
[[noreturn]] void calls_inside_leave(struct calls_task *task, enum wire_verdict verdict,
                                     kv_text text);
/* End the call as DECLINED for a mistake. */
[[noreturn]] void calls_inside_fail(struct calls_task *task, kv_text why);
/* [borrowing.md, BC11] The call needs a key that is still lent, so its batch runs again later. */
[[noreturn]] void calls_inside_give_way(struct calls_task *task);
/* [RC3] End the call as DECLINED, for a reason that its receipt must not keep. */
[[noreturn]] void calls_inside_decline_for_now(struct calls_task *task, const char *why);
/* Read a row that the call may then change. */
struct calls_touch *calls_inside_read(struct calls_task *task, kv_slice key);
/* Return the value that the next call would find in a row, without making that a read. */
kv_text calls_inside_peek(struct calls_task *task, struct calls_row *row);
/* Add to the integer of a whole key, which keeps its TTL. */
void calls_inside_add(struct calls_task *task, const char *key, int64_t amount);
/* Return the milliseconds until the row of a whole key expires, or -1 if it has no TTL. */
int64_t calls_inside_left_ms(struct calls_task *task, const char *key);
/* Return a copy with a NUL after it, which counts towards the call's memory. */
kv_text calls_inside_keep(struct calls_task *task, kv_text text);
/* Return the key of a name in the call's tag. */
kv_slice calls_inside_key(struct calls_task *task, const char *name,
                          uint8_t room[KV_KEY_BYTES_MAX]);
/* [Q3] Take the latch, with the disk pages in memory that this key or page needs. */
void calls_inside_latch(struct calls_task *task, kv_slice key, const struct calls_page *page);

/* ---- calls_list.c ---- */

uint32_t calls_list(kv_call *call, const char *from, const char *to, kv_call_order order,
                    kv_call_row *rows, uint32_t limit);

/* ---- calls_receipt.c, for a call that takes a receipt ---- */

/* Read the receipt, which may end the call. Return true if it has given the call's answer. */
bool calls_receipt_answers(struct calls_task *task);
/* Store what has come of the procedure, unless that may pass. This never ends the call. */
void calls_receipt_write(struct calls_task *task);

/* [GR3] Return what a caller may see of the text of an answer with these bits. */
kv_slice calls_receipt_shown(const struct wire_call *call, uint8_t bits, kv_slice text);

/* ---- calls_finding.c ---- */

enum calls_found {
    CALLS_FOUND_USABLE, /* Use the key as usual, which may fail. */
    CALLS_FOUND_SKIP,   /* The call needs the key. Leave out this write, and go on. */
    CALLS_FOUND_STOP    /* The call needs the key, and cannot go on without its value. */
};
/* [FK2] The call is about to use a whole key as WIRE_NEED_READS or WIRE_NEED_WRITES. This may end
 * the call. */
enum calls_found calls_finding_note(struct calls_task *task, kv_slice key, uint8_t use);
/* [FK1] Return the loan of a key, if the call may use it; or else NULL. */
const struct calls_loan *calls_finding_loan(const struct calls_task *task, kv_slice key);
/* [FK4] Return WIRE_NEED_IS_FIXED, WIRE_NEED_IS_SECRET or 0 for a key that the call has found. */
uint8_t calls_finding_secrecy(const struct calls_task *task, kv_slice key);
/* Make a call into a NEEDS, after a procedure that has noted keys has ended. */
void calls_finding_end(struct calls_task *task);
/* Give a finished answer the trailer that is due, if any. */
void calls_finding_add_trailer(struct calls_task *task);

/* ---- calls_first.c ---- */

/* End a first run without a result. */
[[noreturn]] void calls_first_give_up(struct calls_task *task);
/* Count a row that the call has read, which may end a first run. */
void calls_first_charge(struct calls_task *task, size_t value_bytes);
/* Make the result of a first run that has ended, and whose touches are not forgotten yet. */
void calls_first_end(struct calls_task *task);

/* ---- calls_run.c ---- */

/* Return whether the verdict is OK, and the call has stored a value beside its receipt. */
bool calls_task_puts(const struct calls_task *task);

/* Run a call, whose writes stay its own. */
void calls_task_compute(struct calls_task *task);
/* [Q6] Return whether its writes, signals and answer fit into an empty batch, beside this many
 * further bytes. */
bool calls_task_fits(const struct calls_task *task, size_t more_bytes);
/* Make its writes part of the overlay, or put it off if the batch has no room for them. */
void calls_task_end(struct calls_task *task);

/* ---- calls_ahead.c ---- */

/* Compute and end the calls of the attempt, with the result that log order gives. */
void calls_ahead_run(struct calls_attempt *attempt);

/* A call that runs ahead asks these before it uses a row or more memory. Each may wait for earlier
 * calls; calls_ahead_list waits for all of them. False: the call is stale, and must leave. After
 * calls_ahead_read and calls_ahead_list, the caller holds the attempt's mutex if the result is
 * true. */
bool calls_ahead_write(struct calls_task *task, struct calls_row *row);
bool calls_ahead_read(struct calls_task *task, struct calls_row *row);
bool calls_ahead_list(struct calls_task *task);
bool calls_ahead_charge(struct calls_task *task, size_t bytes);

#endif
