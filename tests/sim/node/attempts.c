/* SPDX-License-Identifier: Apache-2.0 */
/* attempts: bounds the attempts of commands whose keys no longer move. [placement.md, P11]
 *
 * One client moves some keys once. Another one then uses all keys, with the places that it knew
 * before, or with none. This ends a run, so it meets all changes of the operator. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/lib/kv_read.h"
#include "partition/engine/engine_veto.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/provoked.h"

#define TIMEOUT_MS (HEAL_US / OS_MS)
#define KEYS       8
#define ROUNDS     6

/* X(NAME) The users of the client's cache of places. */
#define USE_MAP(X) X(MPUT) X(BORROW) X(TXN) X(LOCK) X(MGET) X(GATEWAY_READ) X(PUTS) X(GETS)

enum use {
#define X(NAME) USE_##NAME,
    USE_MAP(X)
#undef X
};

static const char *const use_names[] = {
#define X(NAME) #NAME,
    USE_MAP(X)
#undef X
};

static kv_bytes keys[KEYS];
static kv_token token; /* from USE_LOCK */

uint64_t attempts_counter(kv_client *client, const char *name)
{
    const struct world_text field = world_format("\"%s\":", name);
    return strtoull(strstr(kv_client_stats_json(client), field.of) + strlen(field.of), NULL, 10);
}

/* A request that was sent again may find a hollow proposal (TR2), or an answer without hints. */
static uint64_t resends_of(kv_client *client)
{
    return attempts_counter(client, "timeouts") + attempts_counter(client, "redirects") +
           attempts_counter(client, "busy") + attempts_counter(client, "restarted");
}

/* [isolation.md, I8] A group that vetoes names no wrong place, although another may say STALE. */
static uint64_t vetoes;

OS_WRAP(engine_veto_footprint, void, (struct engine * engine), (engine))
{
    vetoes++;
    __real_engine_veto_footprint(engine);
}

static void on_done(void *client, kv_status status, kv_result *result)
{
    (void)result;
    provoked_expect_ok(client, status);
}

static kv_status submit(kv_client *client, enum use use)
{
    kv_step steps[KEYS];
    kv_op op = {KV_OP_MPUT, .keys = keys, .values = keys, .count = KEYS};
    const kv_op txn = {KV_OP_TXN, .steps = steps, .step_count = KEYS};
    for (uint32_t i = 0; i < KEYS; i++) {
        steps[i] = use == USE_TXN ? kv_step_of(KV_STEP_PUT, keys[i], keys[i])
                                  : kv_step_of(KV_STEP_GET, keys[i], (kv_bytes){0});
    }
    switch (use) {
    case USE_MPUT:
        break;
    case USE_BORROW:
        op.policy = KV_POLICY_BORROW;
        break;
    case USE_TXN:
        op = txn;
        break;
    case USE_MGET:
        op = (kv_op){KV_OP_MGET, .keys = keys, .count = KEYS};
        break;
    case USE_GATEWAY_READ:
        return kv_submit_read(client, &txn, /* shared */ false, on_done, client);
    case USE_LOCK:
        return kv_lock(client, keys, KEYS, &(kv_lock_options){.ttl_ms = TIMEOUT_MS}, &token);
    case USE_PUTS:
    case USE_GETS:
        for (uint32_t i = 0; i < KEYS; i++) {
            op = use == USE_PUTS ? (kv_op){KV_OP_PUT, .key = keys[i], .value = keys[i]}
                                 : (kv_op){KV_OP_GET, .key = keys[i]};
            provoked_expect_ok(client, kv_submit(client, &op, on_done, client));
        }
        return KV_OK;
    }
    return kv_submit(client, &op, on_done, client);
}

static uint32_t rejections_allowed(enum use use, uint32_t wrong)
{
    if (use == USE_PUTS || use == USE_GETS) {
        return wrong; /* Each key has its own command. */
    }
    /* [RD7] A read without the log learns only from the first partition that rejects it. */
    return MIN(wrong, use == USE_MGET || use == USE_GATEWAY_READ ? 2u : 1u);
}

/* The client has a wrong place for at most `wrong` keys. */
static void check_use(kv_client *client, enum use use, uint32_t wrong)
{
    const uint64_t resends = resends_of(client);
    const uint64_t earlier_vetoes = vetoes;
    const uint64_t stale = attempts_counter(client, "stale");
    const uint64_t execs = attempts_counter(client, "execs");
    const uint64_t allowed = rejections_allowed(use, wrong);
    provoked_expect_ok(client, submit(client, use));
    while (kv_client_outstanding(client) > 0) {
        (void)kv_client_run(client, -1);
    }
    if (resends_of(client) > resends || vetoes > earlier_vetoes) {
        return;
    }
    const uint64_t rejections = attempts_counter(client, "stale") - stale;
    if (rejections > allowed || attempts_counter(client, "execs") > execs) {
        os_fail("attempts", "%s with %u wrong places is rejected %" PRIu64 " times", use_names[use],
                wrong, rejections);
    }
    if (rejections > 0) {
        os_count(COUNT_BOUNDED_RETRIES);
    }
}

static void move_somewhere(kv_client *mover, kv_bytes key)
{
    kv_group_id target;
    do {
        target.value = (uint16_t)os_between(1, hosts_map()->partitions);
    } while (kv_group_set_has(hosts_map()->wanted.retired, target));
    provoked_expect_ok(mover, kv_move(mover, &key, 1, target.value, NULL));
}

void attempts_check(void)
{
    aging_use_real_ages(); /* Every command below must succeed. */
    static const char names[KEYS][4] = {"~a0", "~a1", "~a2", "~a3", "~a4", "~a5", "~a6", "~a7"};
    kv_client *mover = clients_open(TIMEOUT_MS);
    kv_client *client = clients_open(TIMEOUT_MS);
    os_say("counts the attempts of commands on moved keys");
    for (uint32_t i = 0; i < KEYS; i++) {
        keys[i] = kv_bytes_of(names[i], strlen(names[i]));
    }
    provoked_expect_ok(mover, kv_mput(mover, keys, keys, KEYS));
    /* [P11] A request that has to wait for a connection may find its answer recorded. */
    provoked_expect_ok(client, kv_scan(client, keys[0], keys[1], 0, NULL));
    for (uint32_t round = 0; round < ROUNDS; round++) {
        const uint32_t moved = round == 0 ? KEYS : (uint32_t)os_between(0, 2);
        const uint64_t first = os_between(0, KEYS - 1);
        for (uint32_t i = 0; i < moved; i++) {
            move_somewhere(mover, keys[(first + i) % KEYS]);
        }
        /* All groups finish the moves, or a read would have to wait (RD2). */
        os_sleep(500 * OS_MS);
        const enum use use = (enum use)os_between(USE_MPUT, USE_GETS);
        check_use(client, use, moved);
        if (use == USE_LOCK) {
            provoked_expect_ok(client, kv_unlock(client, token));
        }
    }
    kv_client_close(&client);
    kv_client_close(&mover);
}
