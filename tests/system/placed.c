/* SPDX-License-Identifier: Apache-2.0 */
/* placed: the client of placed.sh. Usage: placed ENDPOINTS home|placed
 *
 * It runs every operation, step and guard on a key, beside every kind of lock, and prints the
 * answers and the changes that a watch shows. The two forms must print the same. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/kv.h"

#define PATIENCE_MS 60000
#define PARTITIONS  3

enum locking { UNLOCKED, OWN_LOCK, OWN_SHARED_LOCK, OTHER_LOCK, LOCKINGS };

static const kv_bytes KEY = {"k", 1}, END = {"l", 1}, OLD = {"5", 1}, NEW = {"6", 1};
static const kv_bytes LAST = {"last", 4};
static const kv_bytes PAIR[] = {{"k", 1}, {"other", 5}};

/* The tester learns where the key is only from its own commands, so it is often wrong. */
static kv_client *keeper, *tester;
static kv_watch *watch;
static bool is_placed;

static void require(kv_status status)
{
    if (status != KV_OK) {
        fprintf(stderr, "%s: %s\n", kv_status_name(status), kv_client_error(keeper));
        exit(1);
    }
}

static void show(kv_bytes bytes)
{
    printf(" '%.*s'", (int)bytes.size, bytes.size > 0 ? (const char *)bytes.data : "");
}

/* The row of KV_STEP_STAT has a version, which differs from run to run. */
static void show_answer(const kv_op *op)
{
    const bool has_version = op->step_count > 0 && op->steps[0].code == KV_STEP_STAT;
    kv_result *result = NULL;
    printf(" %s", kv_status_name(kv_execute(tester, op, &result)));
    printf(" %lld %u", (long long)kv_result_number(result), kv_result_count(result));
    for (uint32_t i = 0; i < kv_result_count(result) && !has_version; i++) {
        show(kv_result_value(result, i));
    }
    kv_result_free(result);
}

static void show_changes(void)
{
    kv_change change = {0};
    require(kv_put(keeper, KEY, LAST));
    while (change.value.size != LAST.size) {
        require(kv_watch_next(watch, PATIENCE_MS, &change) ? KV_OK : KV_UNAVAILABLE);
        printf(" %d", change.kind);
        show(change.value);
    }
    putchar('\n');
}

static void run_case(kv_op op, enum locking locking)
{
    static uint32_t cases;
    const kv_lock_options options = {.ttl_ms = PATIENCE_MS, .shared = locking == OWN_SHARED_LOCK};
    uint32_t home = 0;
    kv_token token = {0};
    require(kv_delete(keeper, KEY));
    require(kv_where(keeper, KEY, &home));
    require(kv_mput(keeper, PAIR, (kv_bytes[]){OLD, OLD}, 2));
    if (is_placed) {
        require(kv_move(keeper, &KEY, 1, (home + cases++ % 5 % 2) % PARTITIONS + 1, NULL));
    }
    if (locking != UNLOCKED) {
        require(kv_lock(keeper, PAIR, 2, &options, &token));
    }
    op.no_wait = locking == OTHER_LOCK;
    op.token = op.no_wait ? (kv_token){0} : token;
    printf("operation %d, step %d, lock %d:", op.code, op.steps != NULL ? (int)op.steps->code : 0,
           locking);
    show_answer(&op);
    show_answer(&(kv_op){KV_OP_PUT_IF_ABSENT, .key = KEY, .value = NEW, .no_wait = true});
    show_answer(&(kv_op){KV_OP_INCR, .key = KEY, .token = token});
    if (locking != UNLOCKED) {
        require(kv_unlock(keeper, token));
    }
    show_changes();
}

static void run_operations(enum locking locking)
{
    static const kv_op_code codes[] = {
        KV_OP_GET,  KV_OP_PUT,          KV_OP_PUT_IF_ABSENT, KV_OP_DELETE,      KV_OP_CAS,
        KV_OP_INCR, KV_OP_APPEND,       KV_OP_SCAN,          KV_OP_CREATE,      KV_OP_MOVE,
        KV_OP_KEYS, KV_OP_SCAN_REVERSE, KV_OP_COUNT,         KV_OP_DELETE_RANGE};
    static const kv_op_code on_pair[] = {KV_OP_MGET, KV_OP_MPUT, KV_OP_DELETE};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        run_case((kv_op){codes[i], .key = KEY, .value = NEW, .expect = OLD, .from = KEY, .to = END,
                         .partition = codes[i] == KV_OP_MOVE},
                 locking);
    }
    for (size_t i = 0; i < sizeof on_pair / sizeof *on_pair; i++) {
        run_case((kv_op){on_pair[i], .keys = PAIR, .values = PAIR, .count = 2}, locking);
    }
}

static void run_steps(enum locking locking)
{
    const kv_step removal = {KV_STEP_DELETE, .key = KEY};
    for (kv_step_code code = KV_STEP_GET; code <= KV_STEP_DELETE_RANGE; code++) {
        const kv_step step = {code, KEY, code == KV_STEP_DELETE_RANGE ? END : NEW, OLD,
                              code == KV_STEP_END ? 0 : PATIENCE_MS};
        run_case((kv_op){KV_OP_TXN, .steps = &step, .step_count = 1}, locking);
    }
    for (kv_step_code code = KV_GUARD_EXISTS; code <= KV_GUARD_VERSION; code++) {
        const kv_step guard = {code, KEY, .value = code == KV_GUARD_VERSION ? (kv_bytes){0} : OLD};
        run_case((kv_op){KV_OP_TXN, .guards = &guard, .guard_count = 1, .steps = &removal,
                         .step_count = 1},
                 locking);
    }
}

int main(int count, char **words)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = PATIENCE_MS};
    if (count != 3 || kv_client_open(words[1], &options, &keeper) != KV_OK ||
        kv_client_open(words[1], &options, &tester) != KV_OK) {
        return 2;
    }
    is_placed = strcmp(words[2], "placed") == 0;
    require(kv_put(keeper, KEY, OLD));
    require(kv_watch_open(keeper, KEY, NULL, 0, PATIENCE_MS, &watch));
    run_case((kv_op){KV_OP_TTL, .key = KEY}, UNLOCKED);
    for (enum locking locking = 0; locking < LOCKINGS; locking++) {
        run_operations(locking);
        run_steps(locking);
    }
    kv_watch_close(&watch);
    kv_client_close(&tester);
    kv_client_close(&keeper);
    return 0;
}
