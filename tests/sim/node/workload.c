/* SPDX-License-Identifier: Apache-2.0 */
/* workload: see the header. A key is its era and a letter, which says what is done to it. */
#include "tests/sim/node/pages.h"
#include "tests/sim/node/workload.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/admin/kv_inspect.h"
#include "multicast/base/assert.h"
#include "partition/command/call.h"
#include "partition/command/trim.h"
#include "tests/sim/node/expiry.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/programs.h"
#include "tests/sim/node/large.h"
#include "tests/sim/node/ordered.h"
#include "tests/sim/node/overload.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/steps.h"
#include "tests/sim/node/transactions.h"

#define ERA_OPERATIONS 64
#define BURST_MAX      4

/* Registers; one that is appended to; a counter; large values; one that is locked; and a counter
 * that a procedure keeps, which is a row of TAG. */
#define REGISTERS "rstu"
#define LETTERS   WORKLOAD_LETTERS "p"
#define TAG       PROCEDURES_TAG

/* Transfers among these keep their sum at zero. */
#define ACCOUNTS 6

/* Enough to fall on every partition. */
#define PROBE_KEYS 32

/* Thirty election timeouts. */
#define COMMAND_MS      30000

#define LARGE_BYTES_MAX (64 * 1024)

struct name {
    char of[24];
};

/* An operation, and the memory that it points to. */
struct request {
    kv_op op;
    struct name names[ACCOUNTS], texts[ACCOUNTS];
    kv_bytes keys[ACCOUNTS], values[ACCOUNTS];
    kv_step steps[2];
    kv_done done;
};

struct workload workload;

static kv_bytes bytes_of(const char *text)
{
    return kv_bytes_of(text, strlen(text));
}

static struct name key_of(uint32_t era, char letter)
{
    struct name name;
    (void)snprintf(name.of, sizeof name.of, "%s%u.%c", letter == 'p' ? TAG : "", era, letter);
    return name;
}

static int64_t number_of(kv_bytes value)
{
    struct name text = {""};
    if (value.size > 0 && value.size < sizeof text.of) {
        memcpy(text.of, value.data, value.size);
    }
    return strtoll(text.of, NULL, 10);
}

/* One more key, with a value that no other write has. */
static void add_key(struct request *request, struct name name)
{
    static uint32_t written;
    const uint32_t i = request->op.count++;
    request->names[i] = name;
    (void)snprintf(request->texts[i].of, sizeof request->texts[i].of, "v%u,", ++written);
    request->keys[i] = bytes_of(request->names[i].of);
    request->values[i] = bytes_of(request->texts[i].of);
}

static void on_key(struct request *request, kv_op_code code, const char *letters)
{
    add_key(request, key_of(workload.era, letters[os_between(0, strlen(letters) - 1)]));
    request->op = (kv_op){.code = code, .key = request->keys[0], .value = request->values[0]};
}

static void on_keys(struct request *request, kv_op_code code)
{
    const uint64_t chosen = os_between(1, (1 << strlen(REGISTERS)) - 1);
    request->op = (kv_op){.code = code, .keys = request->keys, .values = request->values};
    for (size_t i = 0; i < strlen(REGISTERS); i++) {
        if ((chosen >> i & 1) != 0) {
            add_key(request, key_of(workload.era, REGISTERS[i]));
        }
    }
}

static void on_accounts(struct request *request)
{
    request->op = (kv_op){.code = KV_OP_MGET, .keys = request->keys};
    for (uint32_t i = 0; i < ACCOUNTS; i++) {
        struct name name;
        (void)snprintf(name.of, sizeof name.of, "account%u", i);
        add_key(request, name);
    }
}

static void check_sum(void *unused, kv_status status, kv_result *result)
{
    int64_t sum = 0;
    (void)unused;
    for (uint32_t i = 0; status == KV_OK && i < ACCOUNTS; i++) {
        sum += kv_result_present(result, i) ? number_of(kv_result_value(result, i)) : 0;
    }
    if (sum != 0 && !world.mistaken) {
        os_fail("bank", "the accounts add up to %" PRId64 ", not to 0", sum);
    }
}

/* ---- Operations that run beside others ---- */

static void draw_get(struct request *request)
{
    on_key(request, KV_OP_GET, LETTERS);
    request->op.stale_ok = os_one_in(8);
}

static void draw_put(struct request *request)
{
    static const kv_op_code codes[] = {KV_OP_PUT, KV_OP_PUT, KV_OP_PUT_IF_ABSENT, KV_OP_DELETE};
    on_key(request, codes[os_between(0, 3)], REGISTERS);
}

static void draw_append(struct request *request)
{
    on_key(request, KV_OP_APPEND, "a");
}

static void draw_count(struct request *request)
{
    on_key(request, KV_OP_INCR, "n");
    request->op.number = 1;
}

static void draw_large(struct request *request)
{
    static char value[LARGE_BYTES_MAX];
    on_key(request, KV_OP_PUT, "b");
    memset(value, 'a' + (int)(workload.asked % 26), sizeof value);
    memcpy(value, request->texts[0].of, strlen(request->texts[0].of));
    request->op.value = kv_bytes_of(value, os_spread(256, sizeof value));
}

static void draw_several(struct request *request)
{
    static char padded[ACCOUNTS][WIRE_TRIM_BYTES]; /* so that each group logs only its own */
    on_keys(request, os_one_in(2) ? KV_OP_MGET : KV_OP_MPUT);
    for (uint32_t i = os_one_in(2) ? 0 : request->op.count; i < request->op.count; i++) {
        memset(padded[i], '.', sizeof padded[i]);
        memcpy(padded[i], request->texts[i].of, strlen(request->texts[i].of));
        request->values[i] = kv_bytes_of(padded[i], sizeof padded[i]);
    }
    request->op.policy = (kv_policy)os_between(KV_POLICY_DEFAULT, KV_POLICY_BORROW);
}

static void draw_move(struct request *request)
{
    on_key(request, KV_OP_MOVE, REGISTERS "anl");
    request->op.partition = (uint32_t)os_between(1, world.partitions + 1);
}

static void draw_transfer(struct request *request)
{
    const uint64_t from = os_between(0, ACCOUNTS - 1);
    const uint64_t to = (from + os_between(1, ACCOUNTS - 1)) % ACCOUNTS;
    const int64_t money = (int64_t)os_between(1, 100);
    on_accounts(request);
    if (os_one_in(3)) {
        request->done = check_sum;
        return;
    }
    request->steps[0] = kv_step_number(KV_STEP_INCR, request->keys[from], -money);
    request->steps[1] = kv_step_number(KV_STEP_INCR, request->keys[to], money);
    request->op = (kv_op){.code = KV_OP_TXN, .steps = request->steps, .step_count = 2};
    request->op.policy = (kv_policy)os_between(KV_POLICY_DEFAULT, KV_POLICY_BORROW);
}

/* ---- Operations that block ---- */

static void run_swap(kv_client *client)
{
    struct request request = {0};
    kv_result *old = NULL;
    on_key(&request, KV_OP_CAS, REGISTERS);
    if (kv_get(client, request.op.key, &old) == KV_OK) {
        request.op.expect = kv_result_value(old, 0);
        (void)kv_execute(client, &request.op, NULL);
    }
    kv_result_free(old);
}

/* All but the first may leave in bundles. Some of the gets meet a lock. */
static void run_pipeline(kv_client *client)
{
    const bool reads = !os_one_in(3);
    const char *letters = reads ? REGISTERS "nl" : REGISTERS;
    for (const char *letter = letters; *letter != '\0'; letter++) {
        struct request request = {0};
        on_key(&request, reads ? KV_OP_GET : KV_OP_PUT, (const char[]){*letter, '\0'});
        (void)kv_submit(client, &request.op, NULL, NULL);
    }
}

/* These share no key, so those for the same partitions leave in one bundle. The MPUTs are large
 * enough to be trimmed. */
static void run_bundles(kv_client *client)
{
    static char padded[2][WIRE_TRIM_BYTES];
    const uint64_t first = os_between(0, 11);
    struct request accounts = {0};
    on_accounts(&accounts);
    for (uint64_t i = first; i < first + ACCOUNTS; i += 2) {
        const kv_bytes from = accounts.keys[i % ACCOUNTS];
        const kv_step steps[] = {
            kv_step_number(KV_GUARD_AT_LEAST, from, 0), kv_step_number(KV_STEP_INCR, from, -1),
            kv_step_number(KV_STEP_INCR, accounts.keys[(i + 1) % ACCOUNTS], 1)};
        const kv_op txn = {KV_OP_TXN, .guards = steps, .guard_count = 1, .steps = steps + 1,
                           .step_count = 2};
        (void)kv_submit(client, &txn, NULL, NULL);
    }
    for (uint64_t i = first; i < first + strlen(REGISTERS); i += 2) {
        struct request request = {
            .op = {KV_OP_MPUT, .keys = request.keys, .values = request.values}};
        for (uint32_t k = 0; k < 2; k++) {
            add_key(&request, key_of(workload.era, REGISTERS[(i + k) % strlen(REGISTERS)]));
            memcpy(padded[k], request.texts[k].of, sizeof request.texts[k].of);
            request.values[k] = kv_bytes_of(padded[k], sizeof padded[k]);
        }
        (void)kv_submit(client, &request.op, NULL, NULL);
    }
    (void)kv_submit(client, &accounts.op, check_sum, NULL);
}

static void run_locked(kv_client *client)
{
    const kv_lock_options options = {.ttl_ms = (uint32_t)os_spread(500, 4000)};
    struct request request = {0};
    on_key(&request, KV_OP_PUT, "l");
    if (kv_lock(client, request.keys, 1, &options, &request.op.token) == KV_OK) {
        (void)kv_client_run(client, (int)os_spread(1, 1000));
        (void)kv_execute(client, &request.op, NULL);
        (void)kv_unlock(client, request.op.token);
    }
}

struct call {
    uint32_t number; /* in the record */
    bool is_done;
};

static void on_call(void *context, kv_status status, kv_result *result)
{
    struct call *call = context;
    record_count_end(call->number, status, number_of(kv_result_value(result, 0)));
    if (status == KV_OK) {
        os_count(COUNT_CALLS);
    }
    call->is_done = true;
}

/* Only calls that arrive together share a batch, and so run on several threads. */
static void run_call(kv_client *client)
{
    const struct name key = key_of(workload.era, 'p');
    const kv_op op = {.code = KV_OP_CALL,
                      .key = bytes_of(TAG),
                      .expect = programs_draw_name(PROCEDURES_COUNT),
                      .value = bytes_of(key.of + strlen(TAG))};
    struct call calls[4];
    if (!workload.calls) {
        return;
    }
    const size_t count = os_one_in(4) ? sizeof calls / sizeof calls[0] : 1;
    (void)kv_client_keep_order(client, false); /* In order, the calls would never share a batch. */
    for (size_t i = 0; i < count; i++) {
        calls[i] = (struct call){.number = record_count_begin(bytes_of(key.of))};
        const kv_status status = kv_submit(client, &op, on_call, &calls[i]);
        if (status != KV_OK) {
            on_call(&calls[i], status, NULL);
        }
    }
    (void)kv_client_keep_order(client, true);
    for (size_t i = 0; i < count; i++) {
        while (!calls[i].is_done) {
            (void)kv_client_run(client, 1000);
        }
    }
}

static void record_row(const struct name *key, const kv_result *result, uint64_t from, uint64_t to)
{
    const kv_bytes name = bytes_of(key->of);
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        const kv_bytes found = kv_result_key(result, i);
        const kv_bytes value = kv_result_value(result, i);
        if (kv_result_present(result, i) && found.size == name.size &&
            memcmp(found.data, name.data, name.size) == 0) {
            record_read(name, &value, from, to);
            return;
        }
    }
    record_read(name, NULL, from, to);
}

/* A scan is a linearizable read of each key in its range, even of one that moves meanwhile. */
static void scan_eras(kv_client *client, uint32_t first_era, uint32_t last_era)
{
    const uint64_t from = record_moment();
    const struct name first = first_era == last_era ? key_of(first_era, 'a') : (struct name){"0"};
    const struct name last = first_era == last_era ? key_of(last_era, 'z') : (struct name){":"};
    kv_result *result = NULL;
    if (kv_scan(client, bytes_of(first.of), bytes_of(last.of), 0, &result) == KV_OK &&
        !kv_result_more(result)) {
        const uint64_t to = record_moment();
        for (uint32_t era = first_era; era <= last_era; era++) {
            for (const char *letter = LETTERS; *letter != 'p'; letter++) {
                const struct name key = key_of(era, *letter);
                record_row(&key, result, from, to);
            }
        }
    }
    kv_result_free(result);
}

static void run_scan(kv_client *client)
{
    scan_eras(client, workload.era, workload.era);
}

void workload_scan_all(kv_client *client)
{
    scan_eras(client, workload.first_era, workload.era);
}

static const kv_op all_accounts = {
    .code = KV_OP_SCAN, .from = {"account", 7}, .to = {"accounu", 7}};

/* The history has no commands with ranges, so this writes a key that nobody reads. */
static kv_status audit(kv_tx *tx, void *unused)
{
    static const kv_op note = {.code = KV_OP_PUT, .key = {"audited", 7}};
    kv_result *result = NULL;
    const kv_status status = kv_tx_execute(tx, &all_accounts, &result);
    check_sum(unused, status, result);
    kv_result_free(result);
    return status == KV_OK ? kv_tx_execute(tx, &note, NULL) : status;
}

static kv_status transfer(kv_tx *tx, void *unused)
{
    struct request request = {0};
    kv_result *result = NULL;
    kv_status status = KV_OK;
    (void)unused;
    on_accounts(&request);
    for (int64_t i = 0, money = (int64_t)os_between(1, 100); i < 2 && status == KV_OK;
         i++, money = -money) {
        kv_op op = {.code = KV_OP_GET, .key = request.keys[os_between(0, ACCOUNTS - 1)]};
        const int64_t added = os_one_in(2) ? 0 : money - (int64_t)os_between(0, 1);
        if (added != 0) {
            status = kv_tx_execute(tx, &(kv_op){KV_OP_INCR, .key = op.key, .number = added}, NULL);
        }
        if (added == money) {
            continue;
        }
        (void)kv_tx_execute(tx, &op, &result); /* a failure stays with the transaction */
        (void)snprintf(request.texts[0].of, sizeof request.texts[0].of, "%" PRId64,
                       number_of(kv_result_value(result, 0)) + money - added);
        kv_result_free(result);
        op.code = KV_OP_PUT;
        op.value = bytes_of(request.texts[0].of);
        status = kv_tx_execute(tx, &op, NULL);
    }
    return status;
}

static void run_bank(kv_client *client)
{
    kv_snapshot *snapshot = NULL;
    kv_result *result = NULL;
    if (os_one_in(2)) {
        (void)kv_transact(client, os_one_in(2) ? audit : transfer, NULL, 0);
    } else if (os_one_in(2)) {
        pages_run(client);
    } else if (kv_snapshot_open(client, all_accounts.from, all_accounts.to, 0, &snapshot) ==
               KV_OK) {
        (void)kv_client_run(client, (int)os_spread(1, 3000));
        const kv_status status = kv_snapshot_execute(snapshot, &all_accounts, &result);
        check_sum(NULL, status, result);
    }
    kv_result_free(result);
    kv_snapshot_close(&snapshot);
}

/* A seed always has the first ALWAYS kinds, and half of the others. */
#define ALWAYS 3

static const struct {
    void (*draw)(struct request *request);
    void (*run)(kv_client *client);
    bool in_bft; /* a BFT service supports it */
} kinds[] = {
    {draw_get, NULL, true},
    {draw_count, NULL, true},
    {NULL, run_call, true},
    {draw_put, NULL, true},
    {draw_append, NULL, true},
    {draw_large, NULL, true},
    {draw_several, NULL, true},
    {draw_move, NULL, false},
    {draw_transfer, NULL, true},
    {NULL, expiry_run_ttl, true},
    {NULL, run_swap, true},
    {NULL, run_locked, false},
    {NULL, run_scan, true},
    {NULL, run_bank, false},
    {NULL, expiry_run_lease, true},
    {NULL, expiry_run_date, false},
    {NULL, expiry_run_client_end, false},
    {NULL, large_run, false},
    {NULL, overload_run, false},
    {NULL, run_pipeline, false},
};

#define KINDS (sizeof kinds / sizeof kinds[0])

void workload_draw(void)
{
    workload.enabled = os_between(0, (1 << KINDS) - 1) | ((1 << ALWAYS) - 1);
    for (size_t kind = 0; world.bft && kind < KINDS; kind++) {
        if (!kinds[kind].in_bft) {
            workload.enabled &= ~(UINT64_C(1) << kind);
        }
    }
    large_draw();
}

static void count_operation(void)
{
    if (++workload.asked % ERA_OPERATIONS == 0 && workload.era + 8 < WORKLOAD_ERAS_MAX) {
        workload.era++;
    }
}

static void await_all(kv_client *client)
{
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, 1000);
    }
}

void workload_step(kv_client *client)
{
    for (uint64_t left = os_between(1, BURST_MAX); left > 0; left--) {
        struct request request = {0};
        uint64_t kind = 0;
        do {
            kind = os_between(0, KINDS - 1);
        } while ((workload.enabled >> kind & 1) == 0);
        count_operation();
        if (world.with_bundles && os_one_in(4)) {
            run_bundles(client);
        } else if (!world.bft && os_one_in(16)) {
            steps_run(client);
        } else if (kinds[kind].run != NULL) {
            kinds[kind].run(client);
        } else {
            kinds[kind].draw(&request);
            if (world.bft) {
                request.op.policy = KV_POLICY_DEFAULT;
            }
            (void)kv_submit(client, &request.op, request.done, NULL);
        }
    }
    await_all(client);
}

static struct name tagged_key(uint32_t number)
{
    struct name name;
    (void)snprintf(name.of, sizeof name.of, WORKLOAD_TAG "%u", number % WORKLOAD_TAGS, number);
    return name;
}

static void draw_tagged(struct request *request)
{
    add_key(request, tagged_key(workload.tagged++));
    request->op =
        (kv_op){KV_OP_PUT_IF_ABSENT, .key = request->keys[0], .value = request->values[0]};
}

void workload_step_briskly(kv_client *client)
{
    void (*const draws[])(struct request *) = {draw_transfer, draw_tagged,
                                               os_one_in(2) ? draw_several : draw_count};
    count_operation();
    for (size_t i = 0; i < sizeof draws / sizeof draws[0]; i++) {
        struct request request = {0};
        draws[i](&request);
        request.op.policy = KV_POLICY_DEFAULT; /* The keys stay in several partitions. */
        (void)kv_submit(client, &request.op, request.done, NULL);
    }
    await_all(client);
}

void workload_read_tagged(kv_client *client)
{
    while (workload.first_tagged < workload.tagged) {
        const struct name key = tagged_key(workload.first_tagged++);
        (void)kv_submit(client, &(kv_op){KV_OP_GET, .key = bytes_of(key.of)}, NULL, NULL);
        if (workload.first_tagged % ERA_OPERATIONS == 0) {
            await_all(client);
        }
    }
    await_all(client);
}

void workload_mark_buckets(const struct wire_homes *homes, bool ret[KV_BUCKETS])
{
    struct request accounts = {0};
    if (world.ordered) {
        ordered_mark_buckets(homes, ret);
        return;
    }
    transactions_mark_buckets(homes, ret);
    if (world.transactions) {
        return;
    }
    on_accounts(&accounts);
    for (uint32_t i = 0; i < ACCOUNTS; i++) {
        ret[wire_bucket_in(homes, kv_slice_of_text(accounts.names[i].of))] = true;
    }
    for (uint32_t i = 0; i < WORKLOAD_TAGS && workload.tagged > 0; i++) {
        ret[wire_bucket_in(homes, kv_slice_of_text(tagged_key(i).of))] = true;
    }
    for (uint32_t era = workload.first_era; era <= workload.era + 2; era++) {
        for (const char *letter = LETTERS; *letter != '\0'; letter++) {
            ret[wire_bucket_in(homes, kv_slice_of_text(key_of(era, *letter).of))] = true;
        }
    }
}

/* ---- Probes and final reads ---- */

const char *workload_probe(kv_client *client)
{
    struct name names[PROBE_KEYS];
    kv_bytes keys[PROBE_KEYS];
    for (uint32_t i = 0; i < PROBE_KEYS; i++) {
        (void)snprintf(names[i].of, sizeof names[i].of, "probe%u", i);
        keys[i] = bytes_of(names[i].of);
    }
    if (kv_mput(client, keys, keys, PROBE_KEYS) != KV_OK) {
        return "a write to all partitions";
    }
    if (kv_mget(client, keys, PROBE_KEYS, NULL) != KV_OK) {
        return "a read of all partitions";
    }
    if (kv_scan(client, bytes_of("probe"), bytes_of("probf"), 0, NULL) != KV_OK) {
        return "a scan";
    }
    return workload.calls &&
                   kv_call(client, TAG, PROCEDURES_COUNT, bytes_of("probe"), NULL) != KV_OK
               ? "a call"
               : NULL;
}

static kv_result *must_execute(kv_client *client, const kv_op *op)
{
    kv_result *result = NULL;
    const kv_status status = kv_execute(client, op, &result);
    if (status != KV_OK) {
        os_fail("health", "status says healthy, but a read fails with %s: %s",
                kv_status_name(status), kv_client_error(client));
    }
    return result;
}

static kv_token must_succeed(kv_client *client, kv_op op, const char *when)
{
    kv_result *result = NULL;
    const kv_status status = kv_execute(client, &op, &result);
    if (status != KV_OK) {
        os_fail("commands", "%s, a command with the kv_op_code %d ends with %s: %s", when,
                (int)op.code, kv_status_name(status), kv_client_error(client));
    }
    const kv_token token = kv_result_token(result);
    kv_result_free(result);
    return token;
}

static void try_on_one_key(kv_client *client, kv_bytes key, const char *when)
{
    static const kv_op_code codes[] = {KV_OP_PUT, KV_OP_GET,    KV_OP_CAS,    KV_OP_INCR,
                                       KV_OP_TTL, KV_OP_APPEND, KV_OP_DELETE, KV_OP_PUT_IF_ABSENT};
    kv_op op = {.key = key, .value = bytes_of("1"), .expect = bytes_of("1"), .number = 1};
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        op.code = codes[i];
        (void)must_succeed(client, op, when);
    }
}

static void try_lock_and_lease(kv_client *client, kv_op write, const char *when)
{
    const kv_op lock = {
        .code = KV_OP_LOCK, .keys = write.keys, .count = write.count, .ttl_ms = COMMAND_MS};
    const kv_op lease = {.code = KV_OP_SESSION, .ttl_ms = COMMAND_MS};
    write.token = must_succeed(client, lock, when);
    (void)must_succeed(client, write, when);
    (void)must_succeed(client, (kv_op){.code = KV_OP_KEEPALIVE, .token = write.token}, when);
    (void)must_succeed(client, (kv_op){.code = KV_OP_UNLOCK, .token = write.token}, when);
    write.token = (kv_token){0};
    write.session = must_succeed(client, lease, when);
    (void)must_succeed(client, write, when);
    (void)must_succeed(client, (kv_op){.code = KV_OP_UNLOCK, .token = write.session}, when);
}

static void try_delete_under_lock(kv_client *client, kv_op write, const char *when)
{
    const kv_op lock = {KV_OP_LOCK, .keys = write.keys, .count = write.count, .ttl_ms = COMMAND_MS};
    write.token = must_succeed(client, lock, when);
    for (uint32_t i = 0; i < write.count; i++) {
        (void)must_succeed(client,
                           (kv_op){KV_OP_DELETE, .key = write.keys[i], .token = write.token}, when);
    }
    (void)must_succeed(client, write, when);
    (void)must_succeed(client, (kv_op){.code = KV_OP_UNLOCK, .token = write.token}, when);
}

/* The scan makes its commit a TXN with ranges. */
static kv_status scan_and_write(kv_tx *tx, void *context)
{
    const kv_op *write = context;
    const kv_op scan = {.code = KV_OP_SCAN, .from = write->keys[0], .to = write->keys[1]};
    const kv_status status = kv_tx_execute(tx, &scan, NULL);
    return status == KV_OK ? kv_tx_execute(tx, write, NULL) : status;
}

/* A new client has to learn from hints where the keys are. */
static void try_views(kv_op write, const char *when)
{
    kv_client *client = clients_open(COMMAND_MS);
    kv_snapshot *snapshot = NULL;
    if (kv_transact(client, scan_and_write, &write, 0) != KV_OK ||
        kv_snapshot_open(client, write.keys[0], write.keys[1], 0, &snapshot) != KV_OK) {
        os_fail("commands", "%s, a transaction or a snapshot fails: %s", when,
                kv_client_error(client));
    }
    kv_snapshot_close(&snapshot);
    kv_client_close(&client);
}

void workload_try_every_command(kv_bytes low, kv_bytes high, const char *when)
{
    const kv_bytes keys[] = {low, high};
    const uint32_t home = hosts_map()->homes.of[0];
    const kv_step steps[] = {kv_step_of(KV_STEP_PUT, low, low), {.code = KV_STEP_GET, .key = high}};
    const kv_op write = {.code = KV_OP_MPUT, .keys = keys, .values = keys, .count = 2};
    const kv_op ops[] = {
        write,
        {.code = KV_OP_MGET, .keys = keys, .count = 2},
        {.code = KV_OP_TXN, .steps = steps, .step_count = 2},
        {.code = KV_OP_SCAN, .from = low, .to = high},
        {.code = KV_OP_SCAN_REVERSE, .from = low, .to = high},
        {.code = KV_OP_KEYS, .from = low, .to = high},
        {.code = KV_OP_COUNT, .from = low, .to = high},
        {.code = KV_OP_WHERE, .keys = keys, .count = 2},
        {.code = KV_OP_PARTITIONS},
        {.code = KV_OP_HISTORY},
        {.code = KV_OP_LOCKS},
        {.code = KV_OP_SESSIONS},
        {.code = KV_OP_DELETE_RANGE, .from = low, .to = high},
        {.code = KV_OP_DELETE, .key = high},
        {.code = KV_OP_CREATE, .keys = keys, .values = keys, .count = 2, .partition = home},
        {.code = KV_OP_MOVE,
         .keys = keys,
         .count = 2,
         .partition = hosts_map()->wanted.homes.of[0]},
        {.code = KV_OP_MPUT, .keys = keys, .values = keys, .count = 2, .ttl_ms = COMMAND_MS},
        {.code = KV_OP_DELETE, .keys = keys, .count = 2}};
    kv_client *client = clients_open(COMMAND_MS);
    try_on_one_key(client, low, when);
    try_on_one_key(client, high, when);
    try_lock_and_lease(client, write, when);
    try_views(write, when);
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        (void)must_succeed(client, ops[i], when);
        if (ops[i].code == KV_OP_MOVE) {
            try_delete_under_lock(client, write, when);
            (void)must_succeed(client, ops[i], when);
        }
    }
    (void)must_succeed(client, write, when);
    if (workload.calls) {
        const kv_op call = {.code = KV_OP_CALL,
                            .key = bytes_of(TAG),
                            .expect = bytes_of(PROCEDURES_COUNT),
                            .value = bytes_of("probe")};
        (void)must_succeed(client, call, when);
    }
    kv_client_close(&client);
}

void workload_read_all(kv_client *client, const struct clients_span *span, bool now)
{
    enum { COUNT = sizeof LETTERS - 1 };
    struct name names[COUNT];
    kv_bytes keys[COUNT];
    struct request accounts = {0};
    for (uint32_t era = span->first_era; era <= span->last_era; era++) {
        const uint64_t from = now ? record_moment() : span->from;
        for (uint32_t i = 0; i < COUNT; i++) {
            names[i] = key_of(era, LETTERS[i]);
            keys[i] = bytes_of(names[i].of);
        }
        kv_result *result =
            must_execute(client, &(kv_op){.code = KV_OP_MGET, .keys = keys, .count = COUNT});
        const uint64_t to = now ? record_moment() : span->to;
        for (uint32_t i = 0; i < COUNT; i++) {
            record_row(&names[i], result, from, to);
        }
        kv_result_free(result);
    }
    on_accounts(&accounts);
    check_sum(NULL, KV_OK, must_execute(client, &accounts.op));
}

/* ---- Watching ---- */

void workload_on_change(struct workload_watcher *watcher, const kv_change *change)
{
    const char *key = change->key.data;
    if (change->kind == KV_CHANGE_GAP) {
        os_trace("watch: a gap in group %u from %" PRIu64 " to %" PRIu64, change->group,
                 change->index, change->first);
        watcher->gaps++;
    }
    /* Like a stale read, a watch may deliver only a value that its key has had. */
    if (change->kind == KV_CHANGE_PUT && isdigit((uint8_t)key[0]) && !world.mistaken) {
        record_read(change->key, &change->value, 0, record_moment());
    }
    if (change->kind != KV_CHANGE_PUT || key[change->key.size - 1] != 'n' || world.mistaken ||
        workload.is_reset[number_of(change->key)]) {
        return;
    }
    int64_t *seen = &watcher->seen[number_of(change->key)];
    const int64_t count = number_of(change->value);
    const bool follows = *seen > 0 || number_of(change->key) > watcher->opened_era;
    if (count <= *seen || (follows && watcher->gaps == 0 && count != *seen + 1)) {
        os_fail("watch", "counter %.*s goes from %" PRId64 " to %" PRId64, (int)change->key.size,
                key, *seen, count);
    }
    *seen = count;
}

bool workload_has_seen_all(const struct workload_watcher *watcher, kv_client *client)
{
    bool all = true;
    for (uint32_t era = 0; era <= workload.era && all && watcher->gaps == 0; era++) {
        const struct name key = key_of(era, 'n');
        kv_result *result = NULL;
        all = watcher->seen[era] == 0 || workload.is_reset[era] ||
              (kv_get(client, bytes_of(key.of), &result) == KV_OK &&
               number_of(kv_result_value(result, 0)) == watcher->seen[era]);
        kv_result_free(result);
    }
    return all;
}
