/* SPDX-License-Identifier: Apache-2.0 */
/* store_postgres: the same benchmark as a program for PostgreSQL. Only bench/scripts/tpcc.py
 * compiles it; for tools that lack libpq, the file is empty.
 *
 * usage: PROGRAM locks|serializable [the options of kvbench tpcc]
 *
 * libpq's environment variables name the database, which has the table tpcc (key, value). All
 * statements are prepared and pipelined: BEGIN travels with the first read, and all writes with
 * COMMIT. Each statement locks its rows in the order of their keys, and the totals come last. */
#if __has_include(<libpq-fe.h>)
#include <inttypes.h>
#include <libpq-fe.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bench/tpcc/tpcc.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"

/* The pauses between attempts are those of kv_transact. */
#define RETRY_US     1000
#define RETRY_US_MAX 200000

#define SELECT_KEYS  "SELECT key, value FROM tpcc WHERE key = ANY ($1::text[]) ORDER BY key"
#define SELECT_RANGE "SELECT key, value FROM tpcc WHERE key >= $1 AND key < $2 ORDER BY key"

static const char *const STATEMENTS[][2] = {
    {"begin", "BEGIN ISOLATION LEVEL READ COMMITTED"},
    {"begin snapshot", "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"},
    {"begin serializable", "BEGIN ISOLATION LEVEL SERIALIZABLE"},
    {"begin serializable read", "BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY"},
    {"commit", "COMMIT"},
    {"rollback", "ROLLBACK"},
    {"get", SELECT_KEYS},
    {"get and lock", SELECT_KEYS " FOR UPDATE"},
    {"scan", SELECT_RANGE " LIMIT $3"},
    {"scan and lock", SELECT_RANGE " LIMIT $3 FOR UPDATE"},
    {"scan in reverse", SELECT_RANGE " DESC LIMIT $3"},
    {"put", "INSERT INTO tpcc SELECT * FROM unnest($1::text[], $2::text[]) ORDER BY 1 "
            "ON CONFLICT (key) DO UPDATE SET value = excluded.value"},
    {"delete", "DELETE FROM tpcc WHERE key = ANY ($1::text[])"},
    {"add", "UPDATE tpcc SET value = (value::bigint + $2::bigint)::text WHERE key = $1"},
};

static bool is_serializable;

struct connection {
    struct tpcc_tx base;
    PGconn *server;
    uint64_t timeout_ms;
    struct kv_prng prng;
    bool may_retry;
    struct kv_buffer wanted, put_keys, put_values, deleted; /* unfinished array literals */
};

static struct connection *connection_of(struct tpcc_tx *tx)
{
    return (struct connection *)tx;
}

/* The script owns the server, so a lost connection spoils the measurement. */
static void require(const struct connection *connection, bool is_working)
{
    if (!is_working) {
        fprintf(stderr, "kvbench: cannot use PostgreSQL: %s\n", PQerrorMessage(connection->server));
        _exit(BENCH_END_UNAVAILABLE);
    }
}

/* The application's keys and values have no quotes or backslashes. */
static void append_element(struct kv_buffer *array, const char *text)
{
    kv_buffer_append(array, array->size == 0 ? "{\"" : ",\"", 2);
    kv_buffer_append(array, text, strlen(text));
    kv_buffer_append(array, "\"", 1);
}

/* Empty the array, and return its literal, which is valid until the next append. */
static const char *take_array(struct kv_buffer *array)
{
    KV_ASSERT(array->size > 0);
    kv_buffer_append(array, "}", sizeof "}");
    kv_buffer_clear(array);
    return (const char *)array->data;
}

static void queue(struct connection *connection, const char *name, int count, const char **values)
{
    require(connection,
            PQsendQueryPrepared(connection->server, name, count, values, NULL, NULL, 0));
}

/* Run the queued statements. Return the last one's result, to be cleared, or NULL if any failed. */
static PGresult *exchange(struct connection *connection)
{
    PGresult *last = NULL;
    require(connection, PQpipelineSync(connection->server));
    for (;;) {
        PGresult *result = PQgetResult(connection->server);
        require(connection, PQstatus(connection->server) == CONNECTION_OK);
        if (result == NULL) { /* This separates the results of two statements. */
            continue;
        }
        const ExecStatusType status = PQresultStatus(result);
        if (status == PGRES_PIPELINE_SYNC) {
            PQclear(result);
            return last;
        }
        if (status == PGRES_FATAL_ERROR) { /* Class 40 is a serialization failure or a deadlock. */
            const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
            connection->may_retry = state != NULL && strncmp(state, "40", 2) == 0;
            snprintf(connection->base.error, TPCC_ERROR_BYTES, "%s", PQresultErrorMessage(result));
        }
        PQclear(last);
        last = result;
        if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK) {
            PQclear(last);
            last = NULL;
        }
    }
}

static bool run_queued(struct connection *connection)
{
    PGresult *result = exchange(connection);
    const bool is_done = result != NULL;
    PQclear(result);
    return is_done;
}

static bool takes_locks(enum tpcc_intent intent)
{
    return intent == TPCC_FOR_UPDATE && !is_serializable;
}

/* Return the number of the key's row in a sorted result, or -1. */
static int find_row(const PGresult *result, const char *key)
{
    int low = 0, high = PQntuples(result);
    while (low < high) {
        const int middle = (low + high) / 2;
        const int order = strcmp(PQgetvalue(result, middle, 0), key);
        if (order == 0) {
            return middle;
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return -1;
}

static bool get(struct tpcc_tx *tx, struct tpcc_row *rows, uint32_t count, enum tpcc_intent intent)
{
    struct connection *connection = connection_of(tx);
    char names[TPCC_ROWS_MAX][TPCC_KEY_BYTES];
    for (uint32_t i = 0; i < count; i++) {
        tpcc_encode_key(rows[i].key, names[i]);
        append_element(&connection->wanted, names[i]);
    }
    const char *keys = take_array(&connection->wanted);
    queue(connection, takes_locks(intent) ? "get and lock" : "get", 1, &keys);
    PGresult *result = exchange(connection);
    if (result == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        const int found = find_row(result, names[i]);
        if (found >= 0) {
            const char *value = PQgetvalue(result, found, 1);
            tpcc_decode_value(value, strlen(value), &rows[i]);
        }
    }
    PQclear(result);
    return true;
}

static bool scan_range(struct tpcc_tx *tx, const char *from, const char *to,
                       const struct tpcc_scan *scan, struct tpcc_row *ret, uint32_t *ret_count)
{
    struct connection *connection = connection_of(tx);
    const char *forward = takes_locks(scan->intent) ? "scan and lock" : "scan";
    char limit[16];
    snprintf(limit, sizeof limit, "%u", scan->limit);
    queue(connection, scan->reverse ? "scan in reverse" : forward, 3,
          (const char *[]){from, to, limit});
    PGresult *result = exchange(connection);
    if (result == NULL) {
        return false;
    }
    bool is_intact = true;
    for (int i = 0; i < PQntuples(result) && is_intact; i++) {
        const char *key = PQgetvalue(result, i, 0), *value = PQgetvalue(result, i, 1);
        is_intact = tpcc_take_row(tx, key, strlen(key), value, strlen(value), &ret[i]);
    }
    *ret_count = (uint32_t)PQntuples(result);
    PQclear(result);
    return is_intact;
}

static void put(struct tpcc_tx *tx, const char *key, const char *value)
{
    append_element(&connection_of(tx)->put_keys, key);
    append_element(&connection_of(tx)->put_values, value);
}

static void remove_key(struct tpcc_tx *tx, const char *key)
{
    append_element(&connection_of(tx)->deleted, key);
}

static void queue_writes(struct connection *connection)
{
    if (connection->deleted.size > 0) {
        const char *keys = take_array(&connection->deleted);
        queue(connection, "delete", 1, &keys);
    }
    if (connection->put_keys.size > 0) {
        const char *keys = take_array(&connection->put_keys);
        const char *values = take_array(&connection->put_values);
        queue(connection, "put", 2, (const char *[]){keys, values});
    }
}

/* The other writes go first, so that a busy total is locked as briefly as possible. */
static void add(struct tpcc_tx *tx, const char *key, int64_t amount)
{
    char number[24];
    snprintf(number, sizeof number, "%" PRId64, amount);
    queue_writes(connection_of(tx));
    queue(connection_of(tx), "add", 2, (const char *[]){key, number});
}

static const struct tpcc_tx_functions FUNCTIONS = {get, scan_range, put, remove_key, add};

static const char *begin_of(enum tpcc_access access)
{
    if (access == TPCC_READ_WRITE) {
        return is_serializable ? "begin serializable" : "begin";
    }
    return is_serializable && access == TPCC_READ_ONLY ? "begin serializable read"
                                                       : "begin snapshot";
}

static enum tpcc_outcome attempt(struct connection *connection, enum tpcc_access access,
                                 tpcc_body *body, void *context)
{
    connection->may_retry = false;
    queue(connection, begin_of(access), 0, NULL);
    enum tpcc_outcome outcome = body(&connection->base, context);
    if (outcome == TPCC_COMMITTED) {
        queue_writes(connection);
        queue(connection, "commit", 0, NULL);
        outcome = run_queued(connection) ? TPCC_COMMITTED : TPCC_FAILED;
    }
    /* A body gives up only before its first write. */
    KV_ASSERT(connection->put_keys.size == 0 && connection->deleted.size == 0);
    if (PQtransactionStatus(connection->server) != PQTRANS_IDLE) {
        queue(connection, "rollback", 0, NULL);
        require(connection, run_queued(connection));
    }
    return outcome;
}

static enum tpcc_outcome transact(struct tpcc_tx *tx, enum tpcc_access access, tpcc_body *body,
                                  void *context)
{
    struct connection *connection = connection_of(tx);
    const uint64_t until_us = kv_monotonic_us() + connection->timeout_ms * 1000;
    uint64_t pause_us = RETRY_US;
    for (;;) {
        const enum tpcc_outcome outcome = attempt(connection, access, body, context);
        const uint64_t delay_us = kv_prng_below(&connection->prng, pause_us);
        if (!connection->may_retry || kv_monotonic_us() + delay_us >= until_us) {
            return outcome;
        }
        usleep((useconds_t)delay_us);
        if (pause_us < RETRY_US_MAX) {
            pause_us *= 2;
        }
    }
}

static enum bench_end open_connection(const struct tpcc_settings *settings, uint64_t timeout_ms,
                                      struct tpcc_tx **ret)
{
    struct connection *connection = kv_alloc_zero(1, sizeof *connection);
    connection->base.store = &FUNCTIONS;
    connection->timeout_ms = timeout_ms;
    connection->server = PQconnectdb("");
    require(connection, PQstatus(connection->server) == CONNECTION_OK);
    require(connection, PQenterPipelineMode(connection->server));
    kv_prng_init(&connection->prng, settings->seed + (uint64_t)PQbackendPID(connection->server));
    for (size_t i = 0; i < sizeof STATEMENTS / sizeof *STATEMENTS; i++) {
        require(connection,
                PQsendPrepare(connection->server, STATEMENTS[i][0], STATEMENTS[i][1], 0, NULL));
    }
    require(connection, run_queued(connection));
    *ret = &connection->base;
    return BENCH_END_OK;
}

static void close_connection(struct tpcc_tx *tx)
{
    struct connection *connection = connection_of(tx);
    PQfinish(connection->server);
    kv_buffer_close(&connection->wanted);
    kv_buffer_close(&connection->put_keys);
    kv_buffer_close(&connection->put_values);
    kv_buffer_close(&connection->deleted);
    kv_free(connection);
}

int main(int argc, char **argv)
{
    const struct tpcc_store store = {open_connection, close_connection, .transact = transact};
    is_serializable = argc > 1 && strcmp(argv[1], "serializable") == 0;
    if (argc < 2 || (!is_serializable && strcmp(argv[1], "locks") != 0)) {
        fprintf(stderr, "usage: %s locks|serializable [options]\n", argv[0]);
        return BENCH_END_USAGE;
    }
    return tpcc_main(&store, argc - 1, argv + 1);
}
#endif
