/* SPDX-License-Identifier: Apache-2.0 */
/* bft_store_internal: what the files of a BFT store share. */
#ifndef KV_BFT_STORE_INTERNAL_H
#define KV_BFT_STORE_INTERNAL_H

#include <semaphore.h>

#include "multicast/base/assert.h"
#include "multicast/turns/turns_choice.h"
#include "oracle/kvd/bft/bft_store.h"
#include "oracle/kvd/replica/state.h"
#include "partition/bft/bft_mark.h"
#include "partition/calls/calls_run.h"
#include "partition/calls/calls_crashes.h"
#include "partition/command/command.h"

#define BFT_PARTITION ((kv_group_id){1})

/* Running the procedure calls of an entry. Nothing here is replicated. While `running`, another
 * thread has the engine, the mark's clock and sum, and the fields marked as its own. */
struct bft_batches {
    bool running;
    bool ticked; /* in this entry, so waiting calls may have timed out */
    enum bft_hold hold;
    uint64_t began_us, retry_us;
    uint32_t slot; /* the batch's slot in `crashes` */
    sem_t done;
    pthread_mutex_t latch;
    struct calls_crashes crashes;
    struct calls_setting setting;
    bft_digest loaded[BFT_MODULES_MAX]; /* hashes of setting.modules */
    char names[BFT_MODULES_MAX][sizeof(bft_digest) * 2 + sizeof ".so"];
    struct wire_plan plan; /* the current entry's plan */
    struct wire_plan next; /* the plan that this replica would propose */
    struct bft_counts {
        uint64_t calls, parallel_batches, threads_max;
    } shown, counts; /* `counts` and the fields below belong to the other thread */
    struct turns_choice choice;
    uint8_t steps[WIRE_PLAN_STEPS];
    bool declares; /* the last call has declared its rows */
};

struct bft_store {
    struct machine machine; /* the engine's */
    struct engine *engine;
    struct engine_effects effects;
    struct state *checkpoints;
    struct file_path directory; /* holds the checkpoints, in the replica's directory */
    struct replica_journal *journal;
    struct replica_journal silent; /* in place of a NULL journal */
    uint32_t table_count;
    struct bft_table {
        struct bft_sum *sum;
        uint8_t number;
        struct store *rows;
    } tables[MACHINE_STORES_MAX];

    struct bft_mark mark; /* replicated, beside the engine */

    uint64_t index; /* the entry that is being executed */
    struct bft_batches batches;
    struct kv_buffer answer_bytes;
    struct wire_command command;
    struct wire_answer answer;
};

/* The store of a slot that touches the replicated state. */
static inline struct bft_store *bft_store_at_rest(void *state)
{
    struct bft_store *store = state;
    /* [replica.h, BR6] No access to the state while calls run. */
    KV_ASSERT(!store->batches.running);
    return store;
}

/* bft_calls.c: slots of replica.h. */
void bft_store_begin(void *state, uint64_t index, uint64_t clock, uint64_t earliest);
enum status bft_store_execute(void *state, bft_digest client, const struct bft_call *call,
                              struct bft_answer *ret);
bool bft_store_collect(void *state, bft_digest client, struct bft_answer *ret);
void bft_store_configure(void *state);

/* Give a call to the engine, with the next timestamp; or store->command, in the partition's
 * name. */
void bft_deliver(struct bft_store *store, const struct bft_call *call);
void bft_deliver_own(struct bft_store *store);

/* bft_time.c: slots of replica.h. */
void bft_store_tick(void *state);
bool bft_store_needs_time(void *state);

/* Execute store->command, which is about a lease and is new to the engine. Returns its verdict;
 * unless that is OK, nothing has changed. DEFERRED: there is no room for another lease. */
enum wire_verdict bft_execute_lease(struct bft_store *store, const struct bft_call *call);

/* bft_batches.c: slots of replica.h; closing waits for the other thread. */
enum bft_hold bft_store_finish(void *state, kv_slice plan, enum status *ret_status);
void bft_store_plan(void *state, struct kv_buffer *ret);
void bft_store_count(void *state, struct replica_figures *ret);
void bft_batches_init(struct bft_batches *batches);
void bft_batches_close(struct bft_store *store);

#endif
