/* SPDX-License-Identifier: Apache-2.0 */
/* store_kv: runs the application on kv_transact or as calls of procedures.c or tpcc.lua, with each
 * warehouse's tag in its own partition. */
#include <inttypes.h>
#include <spawn.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include "bench/tpcc/tpcc.h"
#include "client/endpoints/endpoints.h"
#include "client/lib/admin/kv_directory.h"
#include "multicast/base/assert.h"
#include "multicast/file/file.h"

#define CONNECT_MS_MIN 5000
#define STATUS_MS      2000
#define MOVE_POLL_US   20000

/* A snapshot is lost when one of its nodes stops. */
#define SNAPSHOT_ATTEMPTS_MAX 5

#define PROCEDURES_FILE       "tpcc.so"
#define PROCEDURES_BYTES_MAX  ((size_t)16 * 1024 * 1024)

/* A request as JSON has about 200 bytes, and 50 for each line. */
#define JSON_BYTES 2048

/* tpcc.lua refuses a call with this text if the application rolls it back. */
#define LUA_ROLLED_BACK "rolled back"

struct connection {
    struct tpcc_tx base;
    kv_client *client;
    uint64_t timeout_ms;

    /* The running attempt has a transaction or a snapshot. With neither, it only scans. */
    kv_tx *tx;
    kv_snapshot *snapshot;
    tpcc_body *body;
    void *context;
    kv_status read_status;
};

static struct connection *connection_of(struct tpcc_tx *tx)
{
    return (struct connection *)tx;
}

static kv_bytes bytes_of(const char *text)
{
    return kv_bytes_of(text, strlen(text));
}

/* ---- Reads and writes ---- */

static bool get(struct tpcc_tx *tx, struct tpcc_row *rows, uint32_t count, enum tpcc_intent intent)
{
    struct connection *connection = connection_of(tx);
    char names[TPCC_ROWS_MAX][TPCC_KEY_BYTES];
    kv_bytes keys[TPCC_ROWS_MAX];
    kv_result *result = NULL;
    (void)intent; /* The commit checks every read. */
    KV_ASSERT(connection->snapshot == NULL);
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = kv_bytes_of(names[i], tpcc_encode_key(rows[i].key, names[i]));
    }
    const kv_op op = {KV_OP_MGET, .keys = keys, .count = count};
    connection->read_status = kv_tx_execute(connection->tx, &op, &result);
    for (uint32_t i = 0; i < count; i++) {
        if (kv_result_present(result, i)) {
            const kv_bytes value = kv_result_value(result, i);
            tpcc_decode_value(value.data, value.size, &rows[i]);
        }
    }
    kv_result_free(result);
    return connection->read_status == KV_OK;
}

static bool scan_range(struct tpcc_tx *tx, const char *from, const char *to,
                       const struct tpcc_scan *scan, struct tpcc_row *ret, uint32_t *ret_count)
{
    struct connection *connection = connection_of(tx);
    const kv_op op = {scan->reverse ? KV_OP_SCAN_REVERSE : KV_OP_SCAN, .from = bytes_of(from),
                      .to = bytes_of(to), .limit = scan->limit};
    kv_cursor *cursor = NULL;
    const kv_result *page = NULL;
    uint32_t count = 0;
    if (connection->snapshot != NULL) {
        connection->read_status = kv_snapshot_cursor(connection->snapshot, &op, &cursor);
    } else if (connection->tx != NULL) {
        connection->read_status = kv_tx_cursor(connection->tx, &op, &cursor);
    } else {
        connection->read_status = kv_cursor_open(connection->client, &op, &cursor);
    }
    if (connection->read_status != KV_OK) {
        return false;
    }
    bool is_intact = true;
    while (is_intact && count < scan->limit && kv_cursor_next(cursor, &page)) {
        for (uint32_t i = 0; is_intact && count < scan->limit && i < kv_result_count(page); i++) {
            const kv_bytes key = kv_result_key(page, i), value = kv_result_value(page, i);
            is_intact = tpcc_take_row(tx, key.data, key.size, value.data, value.size, &ret[count]);
            count++;
        }
    }
    connection->read_status = kv_cursor_status(cursor);
    kv_cursor_close(&cursor);
    *ret_count = count;
    return is_intact && connection->read_status == KV_OK;
}

/* A transaction remembers a write's failure, and its commit returns it. */
static void buffer_write(struct tpcc_tx *tx, const kv_op *op)
{
    KV_ASSERT(connection_of(tx)->snapshot == NULL);
    (void)kv_tx_execute(connection_of(tx)->tx, op, NULL);
}

static void put(struct tpcc_tx *tx, const char *key, const char *value)
{
    buffer_write(tx, &(kv_op){KV_OP_PUT, .key = bytes_of(key), .value = bytes_of(value)});
}

static void remove_key(struct tpcc_tx *tx, const char *key)
{
    buffer_write(tx, &(kv_op){KV_OP_DELETE, .key = bytes_of(key)});
}

static void add(struct tpcc_tx *tx, const char *key, int64_t amount)
{
    buffer_write(tx, &(kv_op){KV_OP_INCR, .key = bytes_of(key), .number = amount});
}

static const struct tpcc_tx_functions FUNCTIONS = {get, scan_range, put, remove_key, add};

/* ---- Transactions ---- */

/* KV_DECLINED stands for the application's own decision not to commit. */
static kv_status attempt(kv_tx *tx, void *context)
{
    struct connection *connection = context;
    connection->tx = tx;
    connection->read_status = KV_OK;
    if (connection->body(&connection->base, connection->context) == TPCC_COMMITTED) {
        return KV_OK;
    }
    return connection->read_status == KV_OK ? KV_DECLINED : connection->read_status;
}

static kv_status read_snapshot(struct connection *connection)
{
    kv_status status = KV_SNAPSHOT_TOO_OLD;
    for (int i = 0; i < SNAPSHOT_ATTEMPTS_MAX && status == KV_SNAPSHOT_TOO_OLD; i++) {
        status = kv_snapshot_open(connection->client, bytes_of(TPCC_PREFIX),
                                  bytes_of(TPCC_PREFIX_END), 0, &connection->snapshot);
        if (status == KV_OK) {
            status = attempt(NULL, connection);
        }
        kv_snapshot_close(&connection->snapshot);
    }
    return status;
}

static enum tpcc_outcome outcome_of(struct tpcc_tx *tx, kv_status status)
{
    if (status == KV_OK) {
        return TPCC_COMMITTED;
    }
    if (status == KV_DECLINED) {
        return tx->met_damage ? TPCC_FAILED : TPCC_ROLLED_BACK;
    }
    snprintf(tx->error, sizeof tx->error, "%s: %s", kv_status_name(status),
             kv_client_error(connection_of(tx)->client));
    return kv_status_in_doubt(status) ? TPCC_IN_DOUBT : TPCC_FAILED;
}

static enum tpcc_outcome transact(struct tpcc_tx *tx, enum tpcc_access access, tpcc_body *body,
                                  void *context)
{
    struct connection *connection = connection_of(tx);
    connection->body = body;
    connection->context = context;
    const kv_status status = access == TPCC_SNAPSHOT
                                 ? read_snapshot(connection)
                                 : kv_transact(connection->client, attempt, connection, 0);
    connection->tx = NULL;
    return outcome_of(tx, status);
}

/* ---- Calls ---- */

static kv_bytes tag_of(int64_t warehouse, char room[TPCC_KEY_BYTES])
{
    snprintf(room, TPCC_KEY_BYTES, TPCC_PREFIX "%" PRId64 "}", warehouse);
    return bytes_of(room);
}

static kv_bytes json_of(const struct tpcc_request *request, char room[JSON_BYTES])
{
    const struct tpcc_customer *customer = &request->customer;
    int size = snprintf(room, JSON_BYTES,
                        "{\"id\":%" PRId64 ",\"time\":%" PRId64 ",\"w\":%" PRId64 ",\"d\":%" PRId64
                        ",\"customer_w\":%" PRId64 ",\"customer_d\":%" PRId64 ",\"c\":%" PRId64
                        ",\"last_name\":%" PRId64 ",\"amount\":%" PRId64 ",\"carrier\":%" PRId64
                        ",\"threshold\":%" PRId64 ",\"by_district\":%s,\"lines\":[",
                        request->id, request->time, request->warehouse, request->district,
                        customer->warehouse, customer->district, customer->id, customer->last_name,
                        request->amount, request->carrier, request->threshold,
                        request->is_by_district ? "true" : "false");
    for (uint32_t i = 0; i < request->line_count; i++) {
        const struct tpcc_line *line = &request->lines[i];
        size +=
            snprintf(room + size, JSON_BYTES - (size_t)size,
                     "%s{\"item\":%" PRId64 ",\"supplier\":%" PRId64 ",\"quantity\":%" PRId64 "}",
                     i == 0 ? "" : ",", line->item, line->supplier, line->quantity);
        KV_ASSERT(size < JSON_BYTES - (int)sizeof "]}");
    }
    return kv_bytes_of(room, (size_t)(stpcpy(room + size, "]}") - room));
}

static kv_bytes procedure_of(enum tpcc_form form, enum tpcc_kind kind, char room[TPCC_KEY_BYTES])
{
    static const char *const in_lua[TPCC_KINDS] = {"orders.new_order", "orders.payment",
                                                   "orders.order_status", "orders.delivery",
                                                   "orders.stock_level"};
    if (form == TPCC_AS_LUA) {
        return bytes_of(in_lua[kind]);
    }
    snprintf(room, TPCC_KEY_BYTES, "tpcc-%s", tpcc_kind_names[kind]);
    return bytes_of(room);
}

/* The caller must name the keys that it borrows, so it looks a remote customer's name up first. */
static enum tpcc_outcome call(struct tpcc_tx *tx, enum tpcc_form form, struct tpcc_request *request)
{
    struct connection *connection = connection_of(tx);
    struct tpcc_customer *customer = &request->customer;
    if (customer->warehouse != request->warehouse &&
        !tpcc_find_customer(tx, customer, &customer->id)) {
        return tx->met_damage ? TPCC_FAILED : outcome_of(tx, connection->read_status);
    }
    struct tpcc_foreign_key foreign[TPCC_LINES_MAX];
    char keys[TPCC_LINES_MAX][TPCC_KEY_BYTES], tag[TPCC_KEY_BYTES], procedure[TPCC_KEY_BYTES];
    kv_step borrowed[TPCC_LINES_MAX];
    const uint32_t count = tpcc_foreign_keys(request, foreign);
    for (uint32_t i = 0; i < count; i++) {
        borrowed[i] =
            (kv_step){foreign[i].intent == TPCC_FOR_UPDATE ? KV_STEP_BORROW : KV_STEP_BORROW_READ,
                      .key = kv_bytes_of(keys[i], tpcc_encode_key(foreign[i].key, keys[i]))};
    }
    char json[JSON_BYTES];
    const kv_op op = {KV_OP_CALL,
                      .key = tag_of(request->warehouse, tag),
                      .expect = procedure_of(form, request->kind, procedure),
                      .value = form == TPCC_AS_LUA
                                   ? json_of(request, json)
                                   : kv_bytes_of(request, tpcc_request_size(request)),
                      .steps = borrowed,
                      .step_count = count};
    kv_result *result = NULL;
    const kv_status status = kv_execute(connection->client, &op, &result);
    const kv_bytes why = kv_result_value(result, 0);
    const kv_slice rolled_back = kv_slice_of_text(form == TPCC_AS_LUA ? LUA_ROLLED_BACK : "");
    if (status == KV_DECLINED && !kv_slice_equal(kv_slice_of(why.data, why.size), rolled_back)) {
        snprintf(tx->error, sizeof tx->error, "%s", kv_client_error(connection->client));
        tx->met_damage = true;
    }
    kv_result_free(result);
    return outcome_of(tx, status);
}

/* Load the file from beside this program, as in a build, or from where it is installed. */
static bool load_procedures(const struct file_path *bin, struct file_path *ret_path,
                            struct kv_buffer *ret)
{
    static const char *const places[] = {"procedures/" PROCEDURES_FILE,
                                         "../lib/kv/procedures/" PROCEDURES_FILE};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        if (file_path_join(ret_path, bin->text, places[i], NULL) == STATUS_OK &&
            file_load(NULL, ret_path->text, PROCEDURES_BYTES_MAX, ret, NULL) == STATUS_OK) {
            return true;
        }
    }
    fprintf(stderr, "kvbench: cannot read %s; install kvbench again\n", ret_path->text);
    return false;
}

static bool is_in_use(kv_client *client, kv_slice file)
{
    struct wire_directory *map = kv_alloc(sizeof *map);
    const struct wire_procedures *procedures = &map->wanted.procedures;
    const uint32_t count = kv_directory_get(client, map) == KV_OK ? procedures->module_count : 0;
    bool is_used = false;
    for (uint32_t i = 0; i < count; i++) {
        is_used = is_used || procedures->modules[i].hash == XXH3_64bits(file.data, file.size);
    }
    kv_free(map);
    return is_used;
}

/* The nodes of a local cluster read the directory "procedures" beside its cluster file. */
static bool use_locally(const struct file_path *bin, char *cluster_file, kv_slice file)
{
    struct file_path cluster, directory, copy, kvctl;
    char *const words[] = {kvctl.text,
                           (char[]){"procedures"},
                           (char[]){"use"},
                           (char[]){"tpcc"},
                           (char[]){"--cluster"},
                           cluster_file,
                           NULL};
    posix_spawn_file_actions_t actions;
    pid_t child = 0;
    int status = 0;
    if (file_path_parent(&cluster, cluster_file, NULL) != STATUS_OK ||
        file_path_join(&directory, cluster.text, "procedures", NULL) != STATUS_OK ||
        file_path_join(&copy, directory.text, PROCEDURES_FILE, NULL) != STATUS_OK ||
        file_path_join(&kvctl, bin->text, "kvctl", NULL) != STATUS_OK ||
        file_make_directory(NULL, directory.text, NULL) != STATUS_OK ||
        file_replace(NULL, copy.text, file, NULL) != STATUS_OK) {
        return false;
    }
    fprintf(stderr, "kvbench: wrote %s; running 'kvctl procedures use tpcc'\n", copy.text);
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO);
    const int error = posix_spawn(&child, kvctl.text, &actions, NULL, words, environ);
    posix_spawn_file_actions_destroy(&actions);
    return error == 0 && waitpid(child, &status, 0) == child && status == 0;
}

static enum bench_end install_file(struct tpcc_tx *tx, const struct tpcc_settings *settings)
{
    const struct kv_endpoints_options given = {settings->endpoints, settings->cluster};
    struct kv_endpoints endpoints = {0};
    struct kv_endpoints_error error;
    struct file_path self = {""}, bin = {""}, path = {""};
    struct kv_buffer file = {0};
    if (readlink("/proc/self/exe", self.text, sizeof self.text - 1) > 0) {
        (void)file_path_parent(&bin, self.text, NULL);
    }
    if (!load_procedures(&bin, &path, &file)) {
        return BENCH_END_UNAVAILABLE;
    }
    bool is_ready = is_in_use(connection_of(tx)->client, kv_buffer_slice(&file));
    if (!is_ready && kv_endpoints_find(&given, &endpoints, &error) == STATUS_OK &&
        endpoints.file != NULL) {
        is_ready = use_locally(&bin, endpoints.file, kv_buffer_slice(&file));
    }
    if (!is_ready) {
        fprintf(stderr,
                "kvbench: the cluster does not use this version of the procedures; copy %s into "
                "each node's --procedures directory, and run 'kvctl procedures use tpcc'\n",
                path.text);
    }
    kv_endpoints_close(&endpoints);
    kv_buffer_close(&file);
    return is_ready ? BENCH_END_OK : BENCH_END_UNAVAILABLE;
}

static enum bench_end install(struct tpcc_tx *tx, const struct tpcc_settings *settings)
{
    static const uint8_t source[] = {
#embed "tpcc.lua"
    };
    kv_client *client = connection_of(tx)->client;
    if (settings->runs_as != TPCC_AS_LUA) {
        return install_file(tx, settings);
    }
    if (kv_program_load(client, "orders", kv_bytes_of(source, sizeof source), NULL, NULL) !=
        KV_OK) {
        fprintf(stderr, "kvbench: cannot load the program orders: %s\n", kv_client_error(client));
        return BENCH_END_UNAVAILABLE;
    }
    return BENCH_END_OK;
}

/* ---- The cluster ---- */

static enum bench_end open_connection(const struct tpcc_settings *settings, uint64_t timeout_ms,
                                      struct tpcc_tx **ret)
{
    const struct kv_endpoints_options given = {settings->endpoints, settings->cluster};
    struct kv_endpoints endpoints;
    struct kv_endpoints_error error;
    if (kv_endpoints_find(&given, &endpoints, &error) != STATUS_OK) {
        fprintf(stderr, "kvbench: %s\n", error.text);
        return BENCH_END_USAGE;
    }
    const kv_client_options options = {.struct_size = sizeof options,
                                       .timeout_ms = timeout_ms,
                                       .cluster_name = endpoints.cluster,
                                       .cluster_path = settings->cluster};
    const uint64_t connect_ms = MAX(settings->timeout_ms, CONNECT_MS_MIN);
    const kv_op first = {KV_OP_GET, .key = bytes_of(TPCC_PREFIX),
                         .deadline_us = kv_now_us() + connect_ms * 1000};
    kv_client *client = NULL;
    kv_status status = kv_client_open(endpoints.list, &options, &client);
    if (status == KV_OK) {
        status = kv_execute(client, &first, NULL);
    }
    if (status != KV_OK && status != KV_NOT_FOUND) {
        fprintf(stderr, "kvbench: %s: %s\n", endpoints.list, kv_client_error(client));
        kv_client_close(&client);
    }
    kv_endpoints_close(&endpoints);
    if (client == NULL) {
        return BENCH_END_UNAVAILABLE;
    }
    struct connection *connection = kv_alloc(sizeof *connection);
    *connection =
        (struct connection){.base.store = &FUNCTIONS, .client = client, .timeout_ms = timeout_ms};
    *ret = &connection->base;
    return BENCH_END_OK;
}

static void close_connection(struct tpcc_tx *tx)
{
    kv_client_close(&connection_of(tx)->client);
    kv_free(tx);
}

/* Deal the tags out to the partitions. The run is correct wherever they are, so this may fail. */
static void place_tags(struct connection *connection, struct wire_directory *map, int64_t count)
{
    kv_client *client = connection->client;
    char room[TPCC_KEY_BYTES];
    kv_group_set serving = {0}, left = {0};
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        serving.bits |= UINT64_C(1) << map->homes.of[bucket];
    }
    for (int64_t warehouse = 1; warehouse <= count; warehouse++) {
        if (left.bits == 0) {
            left = serving;
        }
        const kv_bytes tag = tag_of(warehouse, room);
        const uint32_t partition = kv_group_set_take(&left).value;
        if (kv_move_tag(client, tag, partition) != KV_OK) {
            fprintf(stderr, "kvbench: warning: the tags from %s on stay at their homes: %s\n", room,
                    kv_client_error(client));
            return;
        }
        const uint64_t until_us = kv_now_us() + connection->timeout_ms * 1000;
        while (kv_directory_get(client, map) == KV_OK &&
               kv_client_home_of(client, tag) != partition && kv_now_us() < until_us) {
            usleep(MOVE_POLL_US);
        }
    }
}

static void warn_of_sharing(const kv_client *client, int64_t warehouses)
{
    char room[TPCC_KEY_BYTES];
    kv_group_set used = {0};
    for (int64_t warehouse = 1; warehouse <= warehouses; warehouse++) {
        used.bits |= UINT64_C(1) << kv_client_home_of(client, tag_of(warehouse, room));
    }
    if (kv_group_set_count(used) < warehouses) {
        fprintf(stderr,
                "kvbench: warning: some warehouses share a partition; to give each its own, load "
                "them into a cluster with %" PRId64 " partitions\n",
                warehouses);
    }
}

static enum bench_end prepare(struct tpcc_tx *tx, int64_t warehouses, bool will_load)
{
    struct connection *connection = connection_of(tx);
    struct wire_directory *map = kv_alloc(sizeof *map);
    enum bench_end end = BENCH_END_UNAVAILABLE;
    if (kv_directory_get(connection->client, map) != KV_OK) {
        fprintf(stderr, "kvbench: cannot read the cluster map: %s\n",
                kv_client_error(connection->client));
    } else if (!map->homes.tags) {
        fputs("kvbench: tpcc needs hash tags, which are off; run 'kvctl tags enable', which is "
              "permanent, or start a new cluster with 'kvctl cluster start'\n",
              stderr);
    } else {
        if (will_load) {
            place_tags(connection, map, warehouses);
        }
        warn_of_sharing(connection->client, warehouses);
        end = BENCH_END_OK;
    }
    kv_free(map);
    return end;
}

static int64_t count_log_entries(struct tpcc_tx *tx)
{
    kv_cluster_status *status = NULL;
    uint64_t committed[KV_GROUPS_MAX] = {0};
    int64_t total = 0;
    if (kv_cluster_status_get(connection_of(tx)->client, STATUS_MS, &status) != KV_OK) {
        return -1;
    }
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.group < KV_GROUPS_MAX && member.commit > committed[member.group]) {
            total += (int64_t)(member.commit - committed[member.group]);
            committed[member.group] = member.commit;
        }
    }
    kv_cluster_status_free(status);
    return total;
}

const struct tpcc_store tpcc_store_kv = {open_connection,   close_connection, transact, prepare,
                                         count_log_entries, install,          call};
