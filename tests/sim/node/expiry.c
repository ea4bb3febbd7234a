/* SPDX-License-Identifier: Apache-2.0 */
/* expiry: see the header. */
#include "tests/sim/node/expiry.h"

#include <inttypes.h>
#include <string.h>

#include "client/lib/admin/kv_inspect.h"
#include "multicast/wire/level.h"
#include "tests/sim/check_lives.h"
#include "tests/sim/node/record.h"
#include "tests/sim/node/workload.h"

#define TTL_MS_MAX 4000
#define LASTING_MS 86400000

/* Many times the longest TTL, which elections and restarts lengthen. */
#define GONE_US_MAX (60 * OS_SECOND)

struct key {
    char text[24];
};

static uint32_t brief_count;

static struct key key_of(const char *prefix, uint32_t number)
{
    struct key key;
    (void)snprintf(key.text, sizeof key.text, "%s%u", prefix, number);
    return key;
}

static kv_bytes bytes_of(const struct key *key)
{
    return kv_bytes_of(key->text, strlen(key->text));
}

static bool has_lifetimes(const kv_client *client)
{
    return !world.bft && kv_client_level(client) >= WIRE_LEVEL_LIFETIMES;
}

static void move_sometimes(kv_client *client, kv_bytes key)
{
    if (!world.bft && os_one_in(4)) {
        (void)kv_move(client, &key, 1, (uint32_t)os_between(1, world.partitions), NULL);
    }
}

void expiry_run_ttl(kv_client *client)
{
    static uint32_t lost, first_era; /* a restore goes back to before the last keys */
    lost = first_era == workload.first_era ? lost : brief_count;
    first_era = workload.first_era;
    if (!world.bft && os_one_in(4)) { /* This key keeps its partition's TICKs slow. */
        const struct key lasting = key_of("lasting", (uint32_t)os_between(0, 3));
        const kv_op put = {KV_OP_PUT, .key = bytes_of(&lasting), .value = bytes_of(&lasting),
                           .ttl_ms = LASTING_MS};
        (void)kv_submit(client, &put, NULL, NULL);
    }
    const bool sets = brief_count == lost || os_one_in(3);
    brief_count += sets;
    const uint32_t back = sets || brief_count <= lost + 3 ? 0 : (uint32_t)os_between(0, 3);
    const struct key key = key_of(CHECK_LIVES_PREFIX, brief_count - back);
    const kv_op op = {.code = sets ? KV_OP_PUT : KV_OP_GET,
                      .key = bytes_of(&key),
                      .value = bytes_of(&key),
                      .ttl_ms = sets ? (uint32_t)os_spread(50, TTL_MS_MAX) : 0};
    (void)kv_submit(client, &op, NULL, NULL);
}

void expiry_run_lease(kv_client *client)
{
    const uint32_t ttl_ms = (uint32_t)os_spread(300, TTL_MS_MAX);
    const bool renewed = os_one_in(2);
    kv_op put = {.code = KV_OP_PUT};
    kv_result *result = NULL;
    if (renewed) {
        if (kv_session_open(client, ttl_ms, &put.session) != KV_OK) {
            return;
        }
    } else {
        const kv_op begin = {.code = KV_OP_SESSION, .ttl_ms = ttl_ms};
        const kv_status status = kv_execute(client, &begin, &result);
        put.session = kv_result_token(result);
        kv_result_free(result);
        if (status != KV_OK) {
            return;
        }
    }
    const struct key key = key_of(CHECK_LIVES_PREFIX, ++brief_count);
    put.key = put.value = bytes_of(&key);
    const kv_step steps[] = {kv_step_of(KV_STEP_PUT, put.key, put.value),
                             kv_step_lease(put.key, put.session)};
    const kv_op own = {.code = KV_OP_TXN, .steps = steps, .step_count = 2};
    if (kv_execute(client, has_lifetimes(client) && brief_count % 2 ? &own : &put, NULL) == KV_OK) {
        os_count(COUNT_LEASED);
        move_sometimes(client, put.key);
        clients_let_run(client, os_spread(OS_MS, 2 * OS_MS * ttl_ms));
        if (kv_get(client, put.key, NULL) == KV_NOT_FOUND) {
            os_count(COUNT_LEASE_EXPIRED);
        }
    }
    if (renewed) {
        (void)kv_session_close(client, put.session);
    }
}

/* The write makes it an ordered command. */
static void check_date(kv_client *client, kv_bytes key, int64_t end_ms)
{
    const kv_step steps[] = {{.code = KV_STEP_GET, .key = key},
                             {.code = KV_STEP_PUT, .key = {"dater", 5}}};
    kv_result *result = NULL;
    if (kv_txn(client, NULL, 0, steps, 2, NULL, 0, &result) == KV_OK && !world.mistaken) {
        const int64_t now_ms = (int64_t)(kv_result_timestamp(result) / OS_MS);
        const bool present = kv_result_present(result, 0);
        if (present != (now_ms < end_ms)) {
            os_fail("date", "a key that ends at %" PRId64 " ms is %s at %" PRId64, end_ms,
                    present ? "present" : "absent", now_ms);
        }
        if (!present) {
            os_count(COUNT_DATE_EXPIRED);
        }
    }
    kv_result_free(result);
}

void expiry_run_date(kv_client *client)
{
    static uint32_t count;
    const struct key key = key_of("dated", ++count);
    const uint64_t lasts_ms = os_spread(20, 1000);
    const bool has_step = !has_lifetimes(client) || count % 2;
    const kv_step stat = {.code = KV_STEP_STAT, .key = bytes_of(&key)};
    const kv_step steps[] = {
        kv_step_of(KV_STEP_PUT, bytes_of(&key), bytes_of(&key)),
        has_step ? kv_step_number(KV_STEP_LAST, bytes_of(&key), (int64_t)lasts_ms) : stat, stat};
    const kv_op op = {KV_OP_TXN, .steps = steps, .step_count = 3, .ttl_ms = (uint32_t)lasts_ms};
    kv_result *result = NULL;
    if (kv_execute(client, &op, &result) == KV_OK) {
        if (kv_result_end(result, 2) != (int64_t)(kv_result_timestamp(result) / OS_MS + lasts_ms)) {
            os_fail("date", "a TTL has not become a date");
        }
        move_sometimes(client, bytes_of(&key));
        for (int i = 0; i < 2; i++) {
            clients_let_run(client, os_between(0, lasts_ms * OS_MS));
            check_date(client, bytes_of(&key), kv_result_end(result, 2));
        }
    }
    kv_result_free(result);
}

static kv_timestamp session_of_a_write(kv_client *client)
{
    const struct key key = key_of(RECORD_SESSION_PREFIX, (uint32_t)os_between(0, 7));
    record_forget_session();
    return kv_put(client, bytes_of(&key), bytes_of(&key)) == KV_OK
               ? record_last_session().registered
               : (kv_timestamp){0};
}

void expiry_run_client_end(kv_client *client)
{
    const kv_timestamp session = os_one_in(4) ? session_of_a_write(client) : (kv_timestamp){0};
    if (session.clock.value == 0 || hosts_count() == 0) {
        return;
    }
    const kv_op end = {.code = KV_OP_CLIENT_END,
                       .token = {session.clock.value, session.group.value}};
    kv_client *other = clients_open(os_spread(500, 4000));
    const kv_status status = kv_execute(other, &end, NULL);
    kv_client_close(&other);
    if (status == KV_OK) {
        os_count(COUNT_CLIENT_ENDED);
        const bool is_same = kv_timestamp_compare(session_of_a_write(client), session) == 0;
        if (is_same && !world.mistaken) {
            os_fail("session", "a write executes in a client session that has been ended");
        }
    }
}

void expiry_await_all(kv_client *client)
{
    const struct key from = key_of(CHECK_LIVES_PREFIX, 0);
    const struct key to = {CHECK_LIVES_PREFIX ":"};
    const uint64_t until = os.now + GONE_US_MAX;
    for (bool gone = brief_count == 0; !gone;) {
        kv_result *result = NULL;
        gone = kv_scan(client, bytes_of(&from), bytes_of(&to), 1, &result) == KV_OK &&
               kv_result_count(result) == 0;
        if (!gone && os.now > until) {
            const kv_bytes key = kv_result_key(result, 0);
            os_fail("lives", "key '%.*s' does not expire", (int)key.size, (const char *)key.data);
        }
        kv_result_free(result);
        os_sleep(gone ? 0 : 500 * OS_MS);
    }
}
