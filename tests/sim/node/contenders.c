/* SPDX-License-Identifier: Apache-2.0 */
/* contenders: see the header. Key i has "t" and the digit i, so a range is a run of bits. */
#include "tests/sim/node/contenders.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "partition/command/call.h"
#include "partition/engine/engine.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/scripts.h"
#include "tests/sim/node/transactions.h"
#include "tests/sim/node/values.h"
#include "tests/sim/node/world.h"

/* The workload ends here, which leaves room for what is under way. */
#define OPERATIONS_MAX (SERIAL_OPERATIONS_MAX * 3 / 4)

/* No run reaches a date that is this far ahead, however its clocks jump. */
#define FAR_DATE_US (UINT64_C(365) * 24 * 3600 * OS_SECOND)

#define PREFIX      kv_bytes_of(contenders_names[0], 1)
#define PREFIX_END  kv_bytes_of(contenders_names[0][0] == 't' ? "u" : "|", 1)

char contenders_names[SERIAL_KEYS + 1][SPLITS_NAME_BYTES] = {"t0", "t1", "t2", "t3",
                                                             "t4", "t5", "t6"};
struct contenders contenders;

struct value {
    char text[12];
};

struct span {
    uint32_t from, to;
};

static kv_bytes key_of(uint32_t key)
{
    return kv_bytes_of(contenders_names[key], strlen(contenders_names[key]));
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

static kv_bytes write_value(struct serial_operation *operation, uint32_t key, uint32_t value,
                            struct value *room)
{
    operation->writes |= 1u << key;
    operation->written[key] = value;
    return kv_bytes_of(room->text, (size_t)snprintf(room->text, sizeof room->text, "%u", value));
}

static kv_bytes write_new(struct serial_operation *operation, uint32_t key, struct value *room)
{
    return write_value(operation, key, values_new(/* end_ms */ 0), room);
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
    const uint64_t us_max = times * contenders.think_us;
    os_sleep(contenders.writes_alone ? os_between(1, us_max) : os_spread(1, us_max));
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
            if (reader->snapshot != NULL) {
                values_see_row(key, values[key], page, i);
            }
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

/* [watches.md, OW1] Timestamps are a serial order. */
static void check_version_rises(uint32_t key, const kv_change *change)
{
    static uint64_t newest[SERIAL_KEYS];
    if (change->kind != KV_CHANGE_PUT) {
        return;
    }
    if (change->version < newest[key]) {
        os_fail("versions", "the version of key %u falls to %" PRIu64, key, change->version);
    }
    newest[key] = change->version;
}

static void note_change(struct watched *watched, const kv_change *change)
{
    const uint32_t key = change->kind == KV_CHANGE_GAP ? 0 : index_of(change->key);
    os_trace("watch %d: c%u=%u at %u:%" PRIu64, (int)(watched - contenders.watches), key,
             number_of(change->value), change->group, change->index);
    values_see_change(key, number_of(change->value), change);
    if (watched == contenders.watches && !watched->gap) {
        check_version_rises(key, change);
    }
    watched_note(watched, key, (uint16_t)number_of(change->value), change);
}

static void follow_listing(kv_watch *watch, const struct serial_operation *listing, unsigned keys)
{
    struct watched *watched = &contenders.watches[contenders.watch_count++];
    kv_change change;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        if ((keys >> key & 1) != 0) {
            watched->values[key][watched->count[key]++] = (uint16_t)listing->read[key];
        }
    }
    for (uint64_t left = os_between(4, 16); left > 0 && kv_watch_next(watch, 200, &change);
         left--) {
        note_change(watched, &change);
    }
    kv_watch_position positions[KV_GROUPS_MAX];
    watched_end(watched, positions, kv_watch_positions(watch, positions, KV_GROUPS_MAX));
}

/* A key is most at risk while a call has written it, and has not ended yet. */
static uint32_t await_key_of_call(void)
{
    const char *name = procedures_await_write(os.now + 64 * contenders.think_us);
    return name == NULL ? any_key() : index_of(kv_bytes_of(name, strlen(name)));
}

/* A listing of all keys waits for the calls of every tag. That of one key must also wait for a call
 * of another tag that has borrowed it. */
static void run_listing(kv_client *client)
{
    struct span span = {0, SERIAL_KEYS};
    kv_bytes prefix = PREFIX;
    kv_bytes prefix_end = PREFIX_END;
    kv_watch *watch = NULL;
    if (world.with_calls && !os_one_in(4)) {
        span.from = await_key_of_call();
        span.to = span.from + 1;
        prefix = key_of(span.from);
        prefix_end = key_of(span.to);
    }
    struct serial_operation operation = begin("listing");
    struct reader reader = {.operation = &operation};
    kv_status status =
        kv_snapshot_open(client, prefix, prefix_end, KV_SNAPSHOT_FOR_WATCH, &reader.snapshot);
    operation.ended = record_moment();
    status = status == KV_OK ? read_pages(&reader, span, /* whole */ true) : status;
    serial_add(&operation);
    if (status == KV_OK && kv_snapshot_watch(reader.snapshot, prefix, &watch) == KV_OK &&
        contenders.watch_count < CONTENDERS_WATCHES_MAX) {
        follow_listing(watch, &operation, bits_of(span));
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
    } else if (!contenders.writes_alone && os_one_in(2)) {
        values[op.count++] = write_new(&operation, second, &room[1]);
        op.policy = os_one_in(4) ? (kv_policy)os_between(KV_POLICY_MOVE, KV_POLICY_BORROW)
                                 : KV_POLICY_DEFAULT;
        contenders.moved |= op.policy == KV_POLICY_MOVE ? operation.writes : 0;
    }
    const kv_status status = kv_execute(client, &op, NULL);
    end(&operation, status == KV_NOT_FOUND ? KV_OK : status);
}

static void get_key(kv_client *client, uint32_t key)
{
    struct serial_operation operation = begin("get");
    kv_result *result = NULL;
    const kv_status status = kv_get(client, key_of(key), &result);
    serial_read(&operation, key, number_of(kv_result_value(result, 0)));
    end(&operation, status == KV_NOT_FOUND ? KV_OK : status);
    kv_result_free(result);
}

static void run_get(kv_client *client)
{
    get_key(client, any_key());
}

static void put_key(kv_client *client, uint32_t key)
{
    struct serial_operation operation = begin("write");
    struct value room;
    end(&operation, kv_put(client, key_of(key), write_new(&operation, key, &room)));
}

/* [first-runs.md, FR1] The put often lands between the call's first run and its entry. */
static void run_overtaken_call(kv_client *client)
{
    const uint32_t key = any_key();
    scripts_update_beside(client, key, put_key);
    get_key(client, key);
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
        const bool at_home = map->wanted.version == 0 && (contenders.moved >> key & 1) == 0;
        parts[key] =
            at_home ? map->homes
                          .of[wire_bucket_in(&map->homes, kv_slice_of_text(contenders_names[key]))]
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
    if (status == KV_OK && operation.writes != 0) { /* The writes have made it ordered. */
        operation.time_ms = kv_result_timestamp(result) / OS_MS;
    }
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
        contenders.moved |= 1u << index_of(key);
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

/* Most dates pass within a few operations, and an expired key stays stored for a while. Some
 * writers borrow their key at that moment, because a call must not see it. */
static void run_dated_write(kv_client *client)
{
    if (values_time_us() == 0) {
        return;
    }
    const bool is_far = os_one_in(4);
    const uint64_t lasts_us =
        is_far ? FAR_DATE_US : os_spread(OS_MS, 16 * contenders.think_us + OS_MS);
    const uint64_t end_ms = (values_time_us() + lasts_us) / OS_MS;
    const uint32_t key = any_key();
    struct serial_operation operation = begin("dated write");
    struct value room;
    const kv_bytes value = write_value(&operation, key, values_new(end_ms), &room);
    const kv_step steps[] = {kv_step_of(KV_STEP_PUT, key_of(key), value),
                             kv_step_number(KV_STEP_END, key_of(key), (int64_t)end_ms)};
    contenders.dated = key;
    operation.end_ms = is_far ? 0 : end_ms;
    end(&operation, kv_txn(client, NULL, 0, steps, 2, NULL, 0, NULL));
    if (!is_far && os_one_in(2)) {
        const uint64_t now_us = values_time_us();
        os_sleep(end_ms * OS_MS > now_us ? end_ms * OS_MS - now_us : 1);
        scripts_read_loan(client, key);
    }
}

void contenders_stat(kv_client *client)
{
    struct serial_operation operation = begin("stat");
    kv_step steps[2 * SERIAL_KEYS];
    kv_result *result = NULL;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        steps[key] = (kv_step){.code = KV_STEP_GET, .key = key_of(key)};
        steps[SERIAL_KEYS + key] = (kv_step){.code = KV_STEP_STAT, .key = key_of(key)};
    }
    if (kv_txn(client, NULL, 0, steps, 2 * SERIAL_KEYS, NULL, 0, &result) == KV_OK) {
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            serial_read(&operation, key, number_of(kv_result_value(result, key)));
            values_see_row(key, operation.read[key], result, SERIAL_KEYS + key);
        }
        end(&operation, KV_OK);
    }
    kv_result_free(result);
}

/* In so few seeds, puts aim at the keys of running calls. */
#define OVERTAKES_ONE_IN 8

/* With calls, every seed also has what shows their versions, dates and snapshots. */
static void (*const kinds_with_calls[])(kv_client *client) = {
    scripts_run,     scripts_run,     scripts_run, run_dated_write,
    run_dated_write, contenders_stat, run_listing};
#define KINDS_WITH_CALLS (sizeof kinds_with_calls / sizeof kinds_with_calls[0])

static void (*const kinds[])(kv_client *client) = {
    run_write,       run_write,    run_mget,         run_mget,    run_scan,
    run_steps,       run_snapshot, run_snapshot,     run_listing, run_transaction,
    run_transaction, run_get,      run_delete_range, run_move,    run_locked};
#define KINDS (sizeof kinds / sizeof kinds[0])
static_assert(KINDS == CONTENDERS_KINDS, "the header counts the kinds");

uint64_t contenders_locks_and_snapshots(void)
{
    uint64_t few = 0;
    for (size_t i = 0; i < KINDS; i++) {
        few |= (uint64_t)(kinds[i] == run_locked || kinds[i] == run_snapshot) << i;
    }
    return few;
}

static void work(void)
{
    kv_client *client = clients_open(os_spread(200, 8000));
    while (!contenders.over && serial_size() < OPERATIONS_MAX) {
        const uint64_t kind = os_between(0, KINDS - 1);
        if (world.with_calls && os_one_in(3)) {
            kinds_with_calls[os_between(0, KINDS_WITH_CALLS - 1)](client);
            if (contenders.think_us % OVERTAKES_ONE_IN == 0) {
                run_overtaken_call(client);
            }
            think(4);
        } else if ((contenders.enabled >> kind & 1) != 0) {
            kinds[kind](client);
            think(4);
        }
    }
    kv_client_close(&client);
}

int contenders_work(void *unused)
{
    (void)unused;
    if (hosts_count() > 0) {
        work();
    }
    return 0;
}

/* ---- The watch from the beginning ---- */

int contenders_watch_all(void *stop)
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
            note_change(&contenders.watches[0], &change);
            quiet = 0;
        }
    }
    kv_watch_close(&watch);
    kv_client_close(&client);
    return 0;
}

/* ---- Reads for the operator ---- */

void contenders_read_at_the_end(void)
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

void transactions_read_engine(struct engine *engine, struct serial_operation *operation)
{
    static struct wire_command command;
    static struct wire_answer answer;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        struct kv_buffer body = {0};
        wire_command_begin(&command, WIRE_OP_GET);
        command.keys[command.key_count++] = kv_slice_of_text(contenders_names[key]);
        wire_command_encode(&command, &body);
        if (wire_answer_decode(engine_read(engine, kv_buffer_slice(&body)), &answer) == STATUS_OK &&
            answer.verdict == WIRE_VERDICT_OK) {
            const kv_slice value = answer.rows[0].value;
            serial_read(operation, key, number_of(kv_bytes_of(value.data, value.size)));
        }
        kv_buffer_close(&body);
    }
}

void transactions_mark_buckets(const struct wire_homes *homes, bool ret[KV_BUCKETS])
{
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        ret[wire_bucket_in(homes, kv_slice_of_text(contenders_names[key]))] = true;
    }
}
