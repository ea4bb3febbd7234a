/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_store_internal: what the files of a sealed store share. */
#ifndef KV_BFT_SEALED_STORE_INTERNAL_H
#define KV_BFT_SEALED_STORE_INTERNAL_H

#include <semaphore.h>

#include "multicast/base/assert.h"
#include "multicast/turns/turns_choice.h"
#include "oracle/kvd/bft/sealed_store.h"
#include "oracle/kvd/replica/state.h"
#include "partition/bft/bft_mark.h"
#include "partition/calls/calls_run.h"
#include "partition/calls/calls_strikes.h"
#include "partition/command/command.h"

#define SEALED_PARTITION ((kv_group_id){1})

/* Running the procedure calls of an entry. Nothing here is replicated. While `running`, another
 * thread has the engine, the mark's clock and sum, and the fields marked as its own. */
struct sealed_batches {
    bool running;
    bool ticked; /* in this entry, so waiting calls may have timed out */
    enum sealed_hold hold;
    uint64_t began_us, retry_us;
    uint32_t slot; /* of the strikes */
    sem_t done;
    pthread_mutex_t latch;
    struct calls_strikes strikes;
    struct calls_setting setting;
    seal_digest loaded[SEALED_MODULES_MAX]; /* of setting.modules */
    char names[SEALED_MODULES_MAX][sizeof(seal_digest) * 2 + sizeof ".so"];
    struct wire_plan plan; /* of this entry */
    struct wire_plan next; /* that this replica would propose */
    struct sealed_counts {
        uint64_t calls, parallel_batches, threads_max;
    } shown, counts; /* `counts` and the fields below belong to the other thread */
    struct turns_choice choice;
    uint8_t steps[WIRE_PLAN_STEPS];
    bool declares; /* the last call has declared its rows */
};

struct sealed_store {
    struct machine machine; /* the engine's */
    struct engine *engine;
    struct engine_effects effects;
    struct state *checkpoints;
    struct file_path directory; /* of the checkpoints, in the replica's directory */
    struct member_journal *journal;
    struct member_journal silent; /* in place of a NULL journal */
    uint32_t table_count;
    struct sealed_table {
        struct bft_sum *sum;
        uint8_t number;
        struct store *rows;
    } tables[MACHINE_STORES_MAX];

    struct bft_mark mark; /* replicated, beside the engine */

    uint64_t index; /* of the entry that is executed */
    struct sealed_batches batches;
    struct kv_buffer answer_bytes;
    struct wire_command command;
    struct wire_answer answer;
};

/* The store of a slot that touches the replicated state. */
static inline struct sealed_store *sealed_store_at_rest(void *state)
{
    struct sealed_store *store = state;
    KV_ASSERT(!store->batches.running); /* B6 of member.h */
    return store;
}

/* sealed_calls.c: slots of member.h. */
void sealed_store_begin(void *state, uint64_t index, uint64_t clock, uint64_t earliest);
enum status sealed_store_execute(void *state, seal_digest client, const struct sealed_call *call,
                                 struct sealed_answer *ret);
bool sealed_store_collect(void *state, seal_digest client, struct sealed_answer *ret);
void sealed_store_configure(void *state);

/* Give a call to the engine, with the next timestamp; or store->command, in the partition's name. */
void sealed_deliver(struct sealed_store *store, const struct sealed_call *call);
void sealed_deliver_own(struct sealed_store *store);

/* sealed_time.c: slots of member.h. */
void sealed_store_tick(void *state);
bool sealed_store_needs_time(void *state);

/* Execute store->command, which is about a lease and is new to the engine. Returns its verdict;
 * unless that is OK, nothing has changed. DEFERRED: there is no room for another lease. */
enum wire_verdict sealed_execute_lease(struct sealed_store *store, const struct sealed_call *call);

/* sealed_batches.c: slots of member.h; closing waits for the other thread. */
enum sealed_hold sealed_store_finish(void *state, kv_slice plan, enum status *ret_status);
void sealed_store_plan(void *state, struct kv_buffer *ret);
void sealed_store_count(void *state, struct member_figures *ret);
void sealed_batches_init(struct sealed_batches *batches);
void sealed_batches_close(struct sealed_store *store);

#endif
