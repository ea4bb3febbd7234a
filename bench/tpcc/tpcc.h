/* SPDX-License-Identifier: Apache-2.0 */
/* tpcc: the benchmark around the transactions. It loads the data, runs the terminals, checks the
 * data and reports, on any store that implements struct tpcc_store.
 *
 * Each terminal is a thread with its own connection. The main thread has another connection, and
 * does everything else. Arguments are borrowed. A function that returns a bench_end has printed the
 * reason for a failure. */
#ifndef BENCH_TPCC_TPCC_H
#define BENCH_TPCC_TPCC_H

#include "bench/load/histogram.h"
#include "bench/load/run.h"
#include "bench/tpcc/transactions.h"
#include "multicast/base/bytes.h"
#include "multicast/base/prng.h"

/* The sizes of the specification. */
#define TPCC_CUSTOMERS_FULL 3000
#define TPCC_ITEMS_FULL     100000

/* Stock-Level needs 20 orders, and an order 15 distinct items. */
#define TPCC_CUSTOMERS_MIN 30
#define TPCC_ITEMS_MIN     100

/* This bounds the threads, over all warehouses. */
#define TPCC_TERMINALS_MAX 1000

/* A request's id is run * TPCC_IDS_PER_RUN + sequence * TPCC_TERMINALS_MAX + terminal. The loaded
 * rows have the id 0. */
#define TPCC_IDS_PER_RUN INT64_C(1000000000000)

/* The report describes this many violations, and counts the rest. */
#define TPCC_VIOLATIONS_SHOWN 20

struct tpcc_settings {
    struct tpcc_sizes sizes; /* 0: as loaded, or else the default */
    int64_t terminals;       /* for each warehouse */
    int64_t seconds;
    enum tpcc_kind only; /* TPCC_KINDS: the usual mix */
    uint64_t seed, timeout_ms;
    const char *endpoints, *cluster; /* NULL: not given */
    bool skips_check;
    bool is_by_district; /* a delivery takes one transaction for each district */
    /* With procedures, the store runs the transactions itself. */
    enum tpcc_form { TPCC_INTERACTIVE, TPCC_AS_C, TPCC_AS_LUA } runs_as;
    bool is_local, wants_json, wants_progress, wants_help;
};

/* A SNAPSHOT may read any amount of data, and conflicts with nothing. */
enum tpcc_access { TPCC_READ_WRITE, TPCC_READ_ONLY, TPCC_SNAPSHOT };

typedef enum tpcc_outcome tpcc_body(struct tpcc_tx *tx, void *context);

/* A connection runs one transaction at a time, so a struct tpcc_tx stands for both. */
struct tpcc_store {
    enum bench_end (*connect)(const struct tpcc_settings *settings, uint64_t timeout_ms,
                              struct tpcc_tx **ret);
    void (*disconnect)(struct tpcc_tx *tx);

    /* Run the body and commit, with retries until the timeout. A failure sets tx->error. */
    enum tpcc_outcome (*transact)(struct tpcc_tx *tx, enum tpcc_access access, tpcc_body *body,
                                  void *context);

    /* These two may be NULL. `prepare` comes before the first write. `count_log_entries` gives the
     * length of all logs, or -1 if that is unknown. */
    enum bench_end (*prepare)(struct tpcc_tx *tx, int64_t warehouses, bool will_load);
    int64_t (*count_log_entries)(struct tpcc_tx *tx);

    /* A store without procedures has neither of these. `install` comes before the terminals. `call`
     * runs one transaction, and may fill in the id of the request's customer. */
    enum bench_end (*install)(struct tpcc_tx *tx, const struct tpcc_settings *settings);
    enum tpcc_outcome (*call)(struct tpcc_tx *tx, enum tpcc_form form,
                              struct tpcc_request *request);
};

struct tpcc_figures {
    int64_t outcomes[TPCC_OUTCOMES];
    int64_t attempts;
    struct bench_histogram latencies_us; /* all outcomes, with their retries */
};

/* The checker needs this much of each request. */
struct tpcc_receipt {
    uint8_t kind, outcome;
};

struct tpcc_run {
    const struct tpcc_store *store;
    struct tpcc_tx *tx; /* the main thread's connection */
    struct tpcc_settings settings;
    const volatile sig_atomic_t *interrupted;
    int64_t number; /* counts the runs on these data, from 1 */

    uint64_t runtime_us;
    int64_t completed;                          /* committed or rolled back within the runtime */
    int64_t log_entries;                        /* -1: unknown */
    struct tpcc_figures figures[TPCC_KINDS][2]; /* local and remote */
    char first_failure[TPCC_ERROR_BYTES];
    struct kv_buffer receipts[TPCC_TERMINALS_MAX]; /* by terminal, and then by sequence */

    bool is_checked;
    int64_t violation_count;
    char violations[TPCC_VIOLATIONS_SHOWN][TPCC_ERROR_BYTES];
};

extern const struct tpcc_store tpcc_store_kv;
extern const char *const tpcc_kind_names[TPCC_KINDS];

/* Run the whole command, whose name is argv[0], and return its exit status. */
int tpcc_main(const struct tpcc_store *store, int argc, char **argv);

/* The phases, in their order. tpcc_load settles the sizes and the run's number, and loads the data
 * unless they are there. tpcc_check fails only if it cannot read them. */
enum bench_end tpcc_load(struct tpcc_run *run);
enum bench_end tpcc_run_terminals(struct tpcc_run *run);
enum bench_end tpcc_check(struct tpcc_run *run);
void tpcc_report(const struct tpcc_run *run);

/* Only one thread at a time may call this. */
void tpcc_note_violation(struct tpcc_run *run, const char *text);

/* Draw a number from low to high, inclusive. */
int64_t tpcc_draw(struct kv_prng *prng, int64_t low, int64_t high);
int64_t tpcc_draw_last_name(struct kv_prng *prng, const struct tpcc_sizes *sizes, bool is_loading);

/* Draw all of a request but its id and time. Terminals count from 0, over all warehouses. */
void tpcc_draw_request(struct kv_prng *prng, const struct tpcc_settings *settings, int64_t terminal,
                       struct tpcc_request *ret);

static inline int64_t tpcc_last_names(const struct tpcc_sizes *sizes)
{
    return sizes->customers / 3;
}

/* Return how many orders of a district are loaded as delivered. */
static inline int64_t tpcc_delivered_at_first(const struct tpcc_sizes *sizes)
{
    return sizes->customers * 7 / 10;
}

#endif
