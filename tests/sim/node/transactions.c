/* SPDX-License-Identifier: Apache-2.0 */
/* transactions: see the header. Key i has "t" and the digit i, so a range is a run of bits. */
#include "tests/sim/node/transactions.h"

#include "client/lib/kv.h"
#include "partition/command/call.h"
#include "partition/engine/engine.h"
#include "tests/sim/node/backups.h"
#include "tests/sim/node/network.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/scripts.h"
#include "tests/sim/node/serial.h"
#include "tests/sim/node/splits.h"
#include "tests/sim/node/watched.h"
#include "tests/sim/node/world.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* The workload ends at OPERATIONS_MAX, which leaves room for what is under way. */
#define CLIENTS_MAX    (WORLD_CLIENTS - 1)
#define OPERATIONS_MAX (SERIAL_OPERATIONS_MAX * 3 / 4)

/* The limits of one burst, and the maximum number of bursts. */
#define BURST_OPERATIONS 60
#define BURST_US_MAX     (4 * OS_SECOND)
#define BURSTS_MAX       2

#define WATCHES_MAX      64
#define PREFIX           kv_bytes_of(names[0], 1)
#define PREFIX_END       kv_bytes_of(names[0][0] == 't' ? "u" : "|", 1)

static char names[SERIAL_KEYS + 1][SPLITS_NAME_BYTES] = {"t0", "t1", "t2", "t3", "t4", "t5", "t6"};

static struct {
    bool over;
    bool bursts_end;
    bool writes_alone;         /* run_write names one key, and clients seldom wait together */
    struct os_process *bursts; /* NULL: no further burst will begin */
    unsigned moved;            /* keys that a client has tried to move */
    uint64_t think_us, enabled;
    uint32_t written;
    uint32_t watch_count;
    struct watched watches[WATCHES_MAX]; /* [0] saw everything */
} run;

struct value {
    char text[12];
};

struct span {
    uint32_t from, to;
};

static kv_bytes key_of(uint32_t key)
{
    return kv_bytes_of(names[key], strlen(names[key]));
}

static uint32_t any_key(void)
{
    return (uint32_t)os_between(0, SERIAL_KEYS - 1);
}

static struct span any_span(void)
{
    const uint32_t from = any_key();
    return os_one_in(3) ? (struct span){0, SERIAL_KEYS}
                        : (struct span){from, (uint32_t)os_between(from + 1, SERIAL_KEYS)};
}

static unsigned bits_of(struct span span)
{
    return (1u << span.to) - (1u << span.from);
}

static uint32_t number_of(kv_bytes bytes)
{
    struct value value = {""};
    memcpy(value.text, bytes.size > 0 ? bytes.data : "",
           bytes.size < sizeof value.text ? bytes.size : 0);
    return (uint32_t)strtoul(value.text, NULL, 10);
}

static uint32_t index_of(kv_bytes key)
{
    return (uint32_t)(((const char *)memchr(key.data, 't', key.size))[1] - '0');
}

static kv_bytes write_new(struct serial_operation *operation, uint32_t key, struct value *room)
{
    operation->writes |= 1u << key;
    operation->written[key] = ++run.written;
    return kv_bytes_of(room->text,
                       (size_t)snprintf(room->text, sizeof room->text, "%u", run.written));
}

static void write_absent(struct serial_operation *operation, unsigned keys)
{
    operation->writes |= keys;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        operation->written[key] = (keys >> key & 1) != 0 ? 0 : operation->written[key];
    }
}

static struct serial_operation begin(const char *what)
{
    return (struct serial_operation){.what = what, .began = record_moment()};
}

static void end(struct serial_operation *operation, kv_status status)
{
    const bool may_be_frozen = operation->began < world.thawed;
    if (status == KV_INVALID || (status == KV_REFUSED && !may_be_frozen) || status == KV_PROTOCOL ||
        status == KV_TOO_LARGE) {
        os_fail("client", "a %s ends with %s", operation->what, kv_status_name(status));
    }
    operation->ended = kv_status_in_doubt(status) ? SERIAL_UNKNOWN : record_moment();
    if (status == KV_OK || kv_status_in_doubt(status)) {
        serial_add(operation);
    }
}

static void think(uint64_t times)
{
    const uint64_t us_max = times * run.think_us;
    os_sleep(run.writes_alone ? os_between(1, us_max) : os_spread(1, us_max));
}

/* ---- Reads of a snapshot or a transaction ---- */

struct reader {
    kv_snapshot *snapshot;
    kv_tx *tx;
    struct serial_operation *operation;
};

static kv_status execute(const struct reader *reader, const kv_op *op, kv_result **ret)
{
    return reader->tx != NULL ? kv_tx_execute(reader->tx, op, ret)
                              : kv_snapshot_execute(reader->snapshot, op, ret);
}

static void see(struct serial_operation *operation, uint32_t key, uint32_t value)
{
    if ((operation->writes >> key & 1) == 0) {
        serial_read(operation, key, value);
    } else if (operation->written[key] != value) {
        os_fail("serial", "a transaction does not read its own write of key %u", key);
    }
}

static kv_status read_keys(const struct reader *reader, struct span span)
{
    const kv_bytes keys[] = {key_of((uint32_t)os_between(span.from, span.to - 1)),
                             key_of((uint32_t)os_between(span.from, span.to - 1))};
    const kv_op op = {
        .code = os_one_in(2) ? KV_OP_GET : KV_OP_MGET, .key = keys[0], .keys = keys, .count = 2};
    kv_result *result = NULL;
    kv_status status = execute(reader, &op, &result);
    status = status == KV_NOT_FOUND ? KV_OK : status;
    for (uint32_t i = 0; status == KV_OK && i < (op.code == KV_OP_GET ? 1 : 2); i++) {
        see(reader->operation, index_of(keys[i]), number_of(kv_result_value(result, i)));
    }
    kv_result_free(result);
    return status;
}

/* Pages in either direction, perhaps not to the end. */
static kv_status read_pages(const struct reader *reader, struct span rest, bool whole)
{
    const bool reverse = os_one_in(3);
    kv_status status = KV_OK;
    do {
        const kv_op op = {.code = reverse ? KV_OP_SCAN_REVERSE : KV_OP_SCAN,
                          .from = key_of(rest.from),
                          .to = key_of(rest.to),
                          .limit = (uint32_t)os_between(0, 3)};
        kv_result *page = NULL;
        uint32_t values[SERIAL_KEYS] = {0}, last = 0;
        status = execute(reader, &op, &page);
        for (uint32_t i = 0; i < kv_result_count(page); i++) {
            const uint32_t key = index_of(kv_result_key(page, i));
            if ((bits_of(rest) >> key & 1) == 0 ||
                (i > 0 && (reverse ? key >= last : key <= last))) {
                os_fail("serial", "a page has key %u out of its order or range", key);
            }
            values[last = key] = number_of(kv_result_value(page, i));
        }
        const struct span covered = !kv_result_more(page) ? rest
                                    : reverse             ? (struct span){last, rest.to}
                                                          : (struct span){rest.from, last + 1};
        for (uint32_t key = covered.from; key < covered.to && status == KV_OK; key++) {
            see(reader->operation, key, values[key]);
        }
        rest =
            reverse ? (struct span){rest.from, covered.from} : (struct span){covered.to, rest.to};
        kv_result_free(page);
    } while (status == KV_OK && rest.from < rest.to && (whole || !os_one_in(3)));
    return status;
}

static kv_status read_count(const struct reader *reader, struct span span)
{
    struct serial_operation *operation = reader->operation;
    kv_result *result = NULL;
    const kv_status status = execute(
        reader, &(kv_op){.code = KV_OP_COUNT, .from = key_of(span.from), .to = key_of(span.to)},
        &result);
    uint32_t present = (uint32_t)kv_result_number(result);
    for (uint32_t key = span.from; key < span.to; key++) {
        present -= (operation->writes >> key & 1) != 0 && operation->written[key] != 0;
    }
    if (status == KV_OK) {
        serial_count(operation, bits_of(span) & ~operation->writes, present);
    }
    kv_result_free(result);
    return status;
}

static kv_status read_some(const struct reader *reader, struct span span, bool ranges)
{
    return !ranges || os_one_in(3) ? read_keys(reader, span)
           : os_one_in(4)          ? read_count(reader, span)
                                   : read_pages(reader, span, /* whole */ false);
}

/* ---- What clients do ---- */

static void run_snapshot(kv_client *client)
{
    struct serial_operation operation = begin("snapshot");
    struct reader reader = {.operation = &operation};
    const struct span span = any_span();
    const kv_status status =
        kv_snapshot_open(client, key_of(span.from), key_of(span.to),
                         os_one_in(4) ? KV_SNAPSHOT_NO_PAUSE : 0, &reader.snapshot);
    const uint64_t opened = record_moment();
    for (uint64_t left = status == KV_OK ? os_between(1, 4) : 0; left > 0; left--) {
        think(os_one_in(16) ? 1000 : 4);
        (void)(left > 1 ? read_some(&reader, span, /* ranges */ true)
                        : read_pages(&reader, span, /* whole */ true));
    }
    operation.ended = opened;
    serial_add(&operation);
    if (os_one_in(8)) {
        kv_snapshot_detach(&reader.snapshot);
    }
    kv_snapshot_close(&reader.snapshot);
}

static void note_change(struct watched *watched, const kv_change *change)
{
    const uint32_t key = change->kind == KV_CHANGE_GAP ? 0 : index_of(change->key);
    os_trace("watch %d: c%u=%u at %u:%" PRIu64, (int)(watched - run.watches), key,
             number_of(change->value), change->group, change->index);
    watched_note(watched, key, (uint16_t)number_of(change->value), change);
}

static void run_listing(kv_client *client)
{
    struct serial_operation operation = begin("listing");
    struct reader reader = {.operation = &operation};
    kv_watch *watch = NULL;
    kv_change change;
    kv_status status =
        kv_snapshot_open(client, PREFIX, PREFIX_END, KV_SNAPSHOT_FOR_WATCH, &reader.snapshot);
    operation.ended = record_moment();
    status = status == KV_OK ? read_pages(&reader, (struct span){0, SERIAL_KEYS}, /* whole */ true)
                             : status;
    serial_add(&operation);
    if (status == KV_OK && kv_snapshot_watch(reader.snapshot, PREFIX, &watch) == KV_OK &&
        run.watch_count < WATCHES_MAX) {
        struct watched *watched = &run.watches[run.watch_count++];
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            watched->values[key][watched->count[key]++] = (uint16_t)operation.read[key];
        }
        for (uint64_t left = os_between(4, 16); left > 0 && kv_watch_next(watch, 200, &change);
             left--) {
            note_change(watched, &change);
        }
    }
    kv_watch_close(&watch);
    kv_snapshot_close(&reader.snapshot);
}

struct attempt {
    bool ranges, ran;
    uint64_t last_read;
    struct serial_operation operation;
};

/* An attempt's reads must be consistent even if it is not committed. */
static void abandon(struct attempt *attempt)
{
    attempt->operation.writes = 0;
    attempt->operation.ended = attempt->last_read;
    if (attempt->ran && (attempt->operation.reads != 0 || attempt->operation.count_count > 0)) {
        serial_add(&attempt->operation);
    }
}

static kv_status body(kv_tx *tx, void *context)
{
    struct attempt *attempt = context;
    struct serial_operation *operation = &attempt->operation;
    const struct reader reader = {.tx = tx, .operation = operation};
    kv_status status = serial_size() < OPERATIONS_MAX ? KV_OK : KV_DECLINED;
    abandon(attempt);
    *operation = begin("transaction");
    attempt->ran = true;
    for (uint64_t left = os_between(2, 5); left > 0 && status == KV_OK; left--) {
        const struct span span = any_span();
        struct value value;
        kv_op op = {.code = KV_OP_PUT,
                    .key = key_of(span.to - 1),
                    .from = key_of(span.from),
                    .to = key_of(span.to)};
        if (left > 1 && !os_one_in(4)) {
            status = read_some(&reader, span, attempt->ranges);
            attempt->last_read = record_moment();
            think(1);
            continue;
        }
        if (os_one_in(3)) {
            op.code = attempt->ranges && os_one_in(3) ? KV_OP_DELETE_RANGE : KV_OP_DELETE;
            write_absent(operation, op.code == KV_OP_DELETE ? 1u << (span.to - 1) : bits_of(span));
        } else {
            op.value = write_new(operation, span.to - 1, &value);
        }
        status = kv_tx_execute(tx, &op, NULL);
    }
    return status;
}

static void run_transaction(kv_client *client)
{
    struct attempt attempt = {.ranges = os_one_in(2)};
    const kv_status status = kv_transact(client, body, &attempt, os_spread(1, 20000));
    if (status != KV_OK) {
        struct attempt copy = attempt;
        abandon(&copy);
    }
    end(&attempt.operation, status);
}

static void run_write(kv_client *client)
{
    struct serial_operation operation = begin("write");
    const uint32_t first = any_key(),
                   second = (first + 1 + any_key() % (SERIAL_KEYS - 1)) % SERIAL_KEYS;
    const kv_bytes keys[] = {key_of(first), key_of(second)};
    struct value room[2];
    kv_bytes values[2] = {write_new(&operation, first, &room[0])};
    kv_op op = {.code = KV_OP_MPUT, .keys = keys, .values = values, .count = 1};
    if (os_one_in(4)) {
        op.code = KV_OP_DELETE;
        write_absent(&operation, 1u << first);
    } else if (!run.writes_alone && os_one_in(2)) {
        values[op.count++] = write_new(&operation, second, &room[1]);
        op.policy = os_one_in(4) ? (kv_policy)os_between(KV_POLICY_MOVE, KV_POLICY_BORROW)
                                 : KV_POLICY_DEFAULT;
        run.moved |= op.policy == KV_POLICY_MOVE ? operation.writes : 0;
    }
    const kv_status status = kv_execute(client, &op, NULL);
    end(&operation, status == KV_NOT_FOUND ? KV_OK : status);
}

static void run_get(kv_client *client)
{
    struct serial_operation operation = begin("get");
    const uint32_t key = any_key();
    kv_result *result = NULL;
    const kv_status status = kv_get(client, key_of(key), &result);
    serial_read(&operation, key, number_of(kv_result_value(result, 0)));
    end(&operation, status == KV_NOT_FOUND ? KV_OK : status);
    kv_result_free(result);
}

static void run_mget(kv_client *client)
{
    struct serial_operation operation = begin("mget");
    const uint32_t first = any_key();
    const uint32_t count = os_one_in(2) ? SERIAL_KEYS : (uint32_t)os_between(2, SERIAL_KEYS);
    kv_bytes keys[SERIAL_KEYS];
    kv_result *result = NULL;
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = key_of((first + i) % SERIAL_KEYS);
    }
    if (kv_mget(client, keys, count, &result) == KV_OK) {
        for (uint32_t i = 0; i < count; i++) {
            serial_read(&operation, index_of(keys[i]), number_of(kv_result_value(result, i)));
        }
        end(&operation, KV_OK);
    }
    kv_result_free(result);
}

/* A scan reads each partition at one moment. A key that may have moved counts on its own. */
static void run_scan(kv_client *client)
{
    const struct serial_operation began = begin("scan");
    uint32_t values[SERIAL_KEYS] = {0};
    uint32_t parts[SERIAL_KEYS];
    kv_result *result = NULL;
    if (kv_scan(client, key_of(0), key_of(SERIAL_KEYS), 0, &result) != KV_OK) {
        return;
    }
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        values[index_of(kv_result_key(result, i))] = number_of(kv_result_value(result, i));
    }
    kv_result_free(result);
    const struct wire_directory *map = hosts_map();
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        const bool at_home = map->wanted.version == 0 && (run.moved >> key & 1) == 0;
        parts[key] = at_home
                         ? map->homes.of[wire_bucket_in(&map->homes, kv_slice_of_text(names[key]))]
                         : KV_GROUPS_MAX + key;
    }
    for (unsigned left = (1u << SERIAL_KEYS) - 1; left != 0;) {
        struct serial_operation operation = began;
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            if (parts[key] == parts[__builtin_ctz(left)]) {
                serial_read(&operation, key, values[key]);
            }
        }
        left &= ~operation.reads;
        end(&operation, KV_OK);
    }
}

/* One TXN that reads some keys and writes others. */
static void run_steps(kv_client *client)
{
    struct serial_operation operation = begin("txn");
    const uint32_t first = any_key();
    const uint32_t count = (uint32_t)os_between(2, 4);
    kv_step steps[SERIAL_KEYS];
    struct value room[SERIAL_KEYS];
    kv_result *result = NULL;
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t key = (first + i) % SERIAL_KEYS;
        steps[i] = os_one_in(3)
                       ? (kv_step){.code = KV_STEP_GET, .key = key_of(key)}
                       : kv_step_of(KV_STEP_PUT, key_of(key), write_new(&operation, key, &room[i]));
    }
    const kv_status status = kv_txn(client, NULL, 0, steps, count, NULL, 0, &result);
    for (uint32_t i = 0; i < count && status == KV_OK; i++) {
        if (steps[i].code == KV_STEP_GET) {
            serial_read(&operation, index_of(steps[i].key), number_of(kv_result_value(result, i)));
        }
    }
    end(&operation, status);
    kv_result_free(result);
}

static void run_delete_range(kv_client *client)
{
    struct serial_operation operation = begin("range delete");
    const struct span span = any_span();
    kv_result *result = NULL;
    const kv_status status = kv_execute(
        client,
        &(kv_op){.code = KV_OP_DELETE_RANGE, .from = key_of(span.from), .to = key_of(span.to)},
        &result);
    if (status == KV_OK) {
        serial_count(&operation, bits_of(span), (uint32_t)kv_result_number(result));
    }
    write_absent(&operation, bits_of(span));
    end(&operation, status);
    kv_result_free(result);
}

/* A split is hardest on keys that are away from their home. */
static void run_move(kv_client *client)
{
    for (uint32_t left = world.splits ? 6 : 1; left > 0; left--) {
        const kv_bytes key = key_of(any_key());
        run.moved |= 1u << index_of(key);
        (void)kv_move(client, &key, 1, (uint32_t)os_between(1, world.partitions + 1), NULL);
    }
}

static void run_locked(kv_client *client)
{
    const uint32_t first = any_key() % (SERIAL_KEYS - 1), count = (uint32_t)os_between(1, 2);
    const kv_bytes keys[] = {key_of(first), key_of(first + 1)};
    const kv_lock_options options = {.ttl_ms = 1000, .no_wait = os_one_in(2)};
    kv_op op = {.code = KV_OP_MPUT, .keys = keys, .count = count};
    if (kv_lock(client, keys, count, &options, &op.token) != KV_OK) {
        return;
    }
    for (uint64_t left = os_between(0, 2); left > 0; left--) {
        think(4);
        struct serial_operation operation = begin("write under a lock");
        struct value room[2];
        kv_bytes values[2];
        for (uint32_t i = 0; i < count; i++) {
            values[i] = write_new(&operation, first + i, &room[i]);
        }
        op.values = values;
        end(&operation, kv_execute(client, &op, NULL));
    }
    think(4);
    (void)kv_unlock(client, op.token);
}

/* Most seeds have the first two, and half of the others. A burst has the first BURST_KINDS, and a
 * quarter of the others. */
#define BURST_KINDS 6
static void (*const kinds[])(kv_client *client) = {
    run_write,       run_write,    run_mget,         run_mget,    run_scan,
    run_steps,       run_snapshot, run_snapshot,     run_listing, run_transaction,
    run_transaction, run_get,      run_delete_range, run_move,    run_locked};
#define KINDS (sizeof kinds / sizeof kinds[0])

static int work(void *unused)
{
    (void)unused;
    if (hosts_count() == 0) {
        return 0;
    }
    kv_client *client = clients_open(os_spread(200, 8000));
    while (!run.over && serial_size() < OPERATIONS_MAX) {
        const uint64_t kind = os_between(0, KINDS - 1);
        if (world.with_calls && os_one_in(8)) {
            scripts_run(client, names, &run.written);
            think(4);
        } else if ((run.enabled >> kind & 1) != 0) {
            kinds[kind](client);
            think(4);
        }
    }
    kv_client_close(&client);
    return 0;
}

/* ---- The watch from the beginning ---- */

static int watch_all(void *stop)
{
    static const kv_watch_position start[] = {{1, 1}, {2, 1}, {3, 1}};
    kv_client *client = clients_open(1000);
    kv_watch *watch = NULL;
    kv_change change;
    while (kv_watch_open(client, PREFIX, start, world.partitions, 1000, &watch) != KV_OK) {
        os_sleep(100 * OS_MS);
    }
    for (uint32_t quiet = 0; quiet < 8; quiet += *(bool *)stop) {
        while (kv_watch_next(watch, 1000, &change)) {
            note_change(&run.watches[0], &change);
            quiet = 0;
        }
    }
    kv_watch_close(&watch);
    kv_client_close(&client);
    return 0;
}

/* ---- The operator ---- */

static void disturb(void)
{
    struct host *host = hosts_any();
    if (os_one_in(4)) {
        faults_depose_reader();
    } else if (os_one_in(3)) {
        host_kill(host);
    } else if (os_one_in(2)) {
        (void)os_join(operator_kvctl("leader transfer %u --timeout 1s",
                                     (unsigned)os_between(0, world.partitions)));
    } else {
        network_reset(host->machine->number);
    }
}

/* Every key can be found. */
static void read_at_the_end(void)
{
    kv_client *client = clients_open(60000);
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        struct serial_operation operation = begin("last get");
        kv_result *value = NULL;
        const kv_status status = kv_get(client, key_of(key), &value);
        if (status != KV_OK && status != KV_NOT_FOUND) {
            os_fail("health", "key %u cannot be found: %s", key, kv_client_error(client));
        }
        serial_read(&operation, key, number_of(kv_result_value(value, 0)));
        end(&operation, KV_OK);
        kv_result_free(value);
    }
    kv_snapshot *snapshot = NULL;
    if (kv_snapshot_open(client, key_of(0), key_of(SERIAL_KEYS), 0, &snapshot) != KV_OK) {
        os_fail("health", "no snapshot opens: %s", kv_client_error(client));
    }
    kv_snapshot_close(&snapshot);
    kv_client_close(&client);
}

static struct os_process *spawn(uint32_t client, int (*program)(void *context), void *context)
{
    struct os_process *process = os_spawn(&world.machines[1 + WORLD_HOSTS + client],
                                          world_format("client %u", client).of, program, context);
    world_identify(process);
    return process;
}

/* About what a write takes. */
static uint64_t write_time_us(void)
{
    return 4 * network.latency_us + world.machines[1].disk->sync_us +
           (network.distant != 0 ? network.distance_us : 0);
}

/* Then a whole write fits between the parts of one read of several partitions. */
static void draw_spikes(uint32_t client)
{
    network.spike_us[1 + WORLD_HOSTS + client] = client % 2 == 0 ? 4 * write_time_us() : 0;
}

static void await_operations(uint32_t count)
{
    const uint32_t wanted = serial_size() + count;
    const uint64_t until = os.now + BURST_US_MAX / 2;
    while (serial_size() < wanted && os.now < until) {
        os_sleep(4 * write_time_us());
    }
}

static void burst(void)
{
    struct os_process *clients[CLIENTS_MAX];
    run.over = false;
    run.think_us = os_spread(write_time_us() / 16, write_time_us() / 2);
    const uint64_t some = os_between(0, (1 << KINDS) - 1);
    run.enabled = (some & os_between(0, (1 << KINDS) - 1)) | ((1 << BURST_KINDS) - 1);
    for (uint32_t i = 0; i < CLIENTS_MAX; i++) {
        draw_spikes(i);
        clients[i] = spawn(i, work, NULL);
    }
    await_operations(BURST_OPERATIONS / 2);
    if (os_one_in(3)) {
        faults_provoke();
    } else {
        faults_depose_reader();
    }
    await_operations(BURST_OPERATIONS / 2);
    run.over = true;
    for (uint32_t i = 0; i < CLIENTS_MAX; i++) {
        (void)os_join(clients[i]);
        network.spike_us[1 + WORLD_HOSTS + i] = 0;
    }
}

/* This process never exits, because the faults that it provokes are its threads. */
static int run_bursts(void *unused)
{
    (void)unused;
    for (uint64_t left = os_between(1, BURSTS_MAX); left > 0 && !run.bursts_end; left--) {
        if (!os_wait(&run.bursts_end, os.now + os_spread(100 * OS_MS, 12 * OS_SECOND))) {
            burst();
        }
    }
    run.bursts = NULL;
    (void)os_wait(NULL, OS_NEVER);
    return 0;
}

void transactions_begin_bursts(void)
{
    run.bursts = os_spawn(&world.machines[0], "bursts", run_bursts, NULL);
}

void transactions_end_bursts(void)
{
    if (run.bursts_end) {
        return;
    }
    run.bursts_end = true;
    os_wake(&run.bursts_end, os.now);
    while (run.bursts != NULL) {
        os_sleep(100 * OS_MS);
    }
    if (serial_size() > 0) {
        operator_settle();
        read_at_the_end();
        serial_check();
    }
}

/* Either writes that need no other partition, which show a wrong cut best; or locks and moves. */
static void begin_backups(void)
{
    const uint64_t some = run.enabled & os_between(0, (1 << KINDS) - 1);
    run.writes_alone = world.zones_us > 0 && !world.zones && os_one_in(2);
    run.enabled = run.writes_alone ? 3 : some | 3 | 3 << (KINDS - 2);
    run.think_us += world.zones_us / 2 + 10 * OS_MS;
    backups_begin();
}

void transactions_read_engine(struct engine *engine, struct serial_operation *operation)
{
    static struct wire_command command;
    static struct wire_answer answer;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        struct kv_buffer body = {0};
        wire_command_begin(&command, WIRE_OP_GET);
        command.keys[command.key_count++] = kv_slice_of_text(names[key]);
        wire_command_encode(&command, &body);
        if (wire_answer_decode(engine_read(engine, kv_buffer_slice(&body)), &answer) == STATUS_OK &&
            answer.verdict == WIRE_VERDICT_OK) {
            const kv_slice value = answer.rows[0].value;
            serial_read(operation, key, number_of(kv_bytes_of(value.data, value.size)));
        }
        kv_buffer_close(&body);
    }
}

/* A snapshot seldom opens in the middle of a write under a lock, since most clients then wait for
 * that lock. So one seed in eight does nothing else, and delays some votes between nodes. */
static uint64_t draw_kinds(void)
{
    const uint64_t drawn = os_between(0, (1 << KINDS) - 1);
    if (drawn % 8 != 0 || world.backups) {
        return drawn | 3;
    }
    for (uint32_t i = 1; i <= world.nodes; i++) {
        network.spike_us[i] = MIN(8 * write_time_us(), 100 * OS_MS);
    }
    uint64_t few = 0;
    for (size_t i = 0; i < KINDS; i++) {
        few |= (uint64_t)(kinds[i] == run_locked || kinds[i] == run_snapshot) << i;
    }
    return few;
}

void transactions_run(void)
{
    static bool stop;
    struct os_process *clients[CLIENTS_MAX];
    const uint32_t count = world.backups ? CLIENTS_MAX : (uint32_t)os_between(2, CLIENTS_MAX);
    const bool grows = os_one_in(4), rages = os_one_in(world.backups ? 3 : 6);
    const uint64_t write_us = write_time_us();
    run.think_us = os_spread(write_us / 8, 2 * write_us) + (rages ? 20 * OS_MS : 0);
    run.enabled = draw_kinds();
    run.watch_count = 1;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        run.watches[0].count[key] = 1; /* absent */
    }
    operator_settle();
    splits_begin(names, SERIAL_KEYS);
    /* A watch keeps a key's order only once its client has heard of feature level 9. */
    os_sleep(2 * OS_SECOND);
    struct os_process *watcher = spawn(CLIENTS_MAX, watch_all, &stop);
    for (uint32_t i = 0; i < count; i++) {
        clients[i] = spawn(i, work, NULL);
    }
    if (world.backups) {
        begin_backups();
    }
    faults_set(rages ? FAULTS_RAGE : FAULTS_CALM);
    const uint32_t operations = (uint32_t)os_between(40, 160) + (world.backups ? 300 : 0);
    const uint64_t until = os.now + 20 * OS_SECOND;
    for (bool grown = !grows; serial_size() < operations && os.now < until;) {
        os_sleep(os_spread(write_us, 40 * write_us));
        splits_maybe_move();
        if (!grown && os_one_in(4)) {
            grown = operator_add_partition();
        } else if (os_one_in(12)) {
            disturb();
        }
    }
    os_sleep(os_spread(write_us, 40 * write_us));
    run.over = true;
    operator_settle();
    for (uint32_t i = 0; i < count; i++) {
        (void)os_join(clients[i]);
    }
    splits_end();
    read_at_the_end();
    if (world.backups) {
        backups_end();
    }
    serial_check();
    if (run.watch_count > 1) {
        stop = true;
        (void)os_join(watcher);
        watched_check(run.watches, run.watch_count);
    }
}

void transactions_mark_buckets(const struct wire_homes *homes, bool ret[KV_BUCKETS])
{
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        ret[wire_bucket_in(homes, kv_slice_of_text(names[key]))] = true;
    }
}
