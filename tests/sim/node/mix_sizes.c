/* SPDX-License-Identifier: Apache-2.0 */
/* mix_sizes: commands of mixes.h on values near the limits of docs/limits.md. One client uses keys
 * of its own, one command at a time. Each value is one repeated letter, so its size describes it.
 *
 * The check `sizes` requires TOO_LARGE above a limit, and the right values well below it. */
#include <string.h>

#include "multicast/base/limits.h"
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/world.h"

#define KEYS      3
#define NAMED_MAX 6 /* A command may name a key several times. */
#define COMMANDS  8

/* This is room for the keys and the headers of a command or an answer. */
#define MARGIN_BYTES 4096

static const kv_bytes names[KEYS + 1] = {{"~L0", 3}, {"~L1", 3}, {"~L2", 3}, {"~L3", 3}};
static char letters[KV_VALUE_BYTES_MAX];
static size_t sizes[KEYS]; /* 0: the key is absent */

static void expect(kv_client *client, const char *what, kv_status status, kv_status wanted)
{
    if (status != wanted) {
        os_fail("sizes", "%s ends with %s instead of %s: %s", what, kv_status_name(status),
                kv_status_name(wanted), kv_client_error(client));
    }
}

static void expect_value(const kv_result *result, uint32_t row, uint32_t key)
{
    const kv_bytes value = kv_result_value(result, row);
    if (value.size != sizes[key] ||
        (value.size > 0 && memcmp(value.data, letters, value.size) != 0)) {
        os_fail("sizes", "key %u has %zu bytes instead of %zu letters", key, value.size,
                sizes[key]);
    }
}

static size_t draw_size(void)
{
    return os_one_in(2) ? KV_VALUE_BYTES_MAX - os_between(0, 2) : os_spread(1, KV_VALUE_BYTES_MAX);
}

static void put(kv_client *client, uint32_t key)
{
    sizes[key] = draw_size();
    expect(client, "a put", kv_put(client, names[key], kv_bytes_of(letters, sizes[key])), KV_OK);
}

static void append(kv_client *client, uint32_t key)
{
    const size_t size = os_between(1, 2);
    const bool fits = sizes[key] + size <= KV_VALUE_BYTES_MAX;
    expect(client, "an append", kv_append(client, names[key], kv_bytes_of(letters, size)),
           fits ? KV_OK : KV_TOO_LARGE);
    sizes[key] += fits ? size : 0;
}

/* A refusal has the key's value only if that is small. */
static void put_if_absent(kv_client *client, uint32_t key)
{
    kv_result *result = NULL;
    expect(client, "a put if absent",
           kv_put_if_absent(client, names[key], kv_bytes_of(letters, 1), &result),
           sizes[key] == 0 ? KV_OK : KV_EXISTS);
    if (kv_result_value(result, 0).size !=
        (sizes[key] <= KV_ANSWER_VALUE_BYTES_MAX ? sizes[key] : 0)) {
        os_fail("sizes", "a refusal has %zu of %zu bytes", kv_result_value(result, 0).size,
                sizes[key]);
    }
    sizes[key] += sizes[key] == 0;
    kv_result_free(result);
}

static void count_beyond(kv_client *client, uint32_t key)
{
    const kv_step steps[] = {
        kv_step_of(KV_STEP_PUT, names[KEYS], kv_bytes_of("9223372036854775807", 19)),
        {KV_STEP_INCR, .key = names[sizes[key] == 0 || os_one_in(2) ? KEYS : key], .number = 1}};
    expect(client, "an increment", kv_txn(client, NULL, 0, steps, 2, NULL, 0, NULL),
           steps[1].key.data == names[KEYS].data ? KV_OVERFLOW : KV_NOT_A_NUMBER);
}

/* Between the limits for several partitions and for one, either answer is right. A read sends a
 * repeated key only once. */
static void read_several(kv_client *client, uint32_t first)
{
    kv_step steps[NAMED_MAX + 1] = {0};
    kv_bytes keys[NAMED_MAX];
    uint32_t numbers[NAMED_MAX] = {0};
    const uint32_t count = (uint32_t)os_between(2, NAMED_MAX);
    const bool is_one_key = os_one_in(2), writes = os_one_in(2);
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        numbers[i] = is_one_key ? first : (uint32_t)os_between(0, KEYS - 1);
        keys[i] = names[numbers[i]];
        steps[i] = (kv_step){KV_STEP_GET, .key = keys[i]};
        bytes += sizes[numbers[i]];
    }
    steps[count] = (kv_step){KV_STEP_DELETE, .key = keys[0]};
    const kv_op txn = {KV_OP_TXN, .steps = steps, .step_count = count + writes,
                       .policy = (kv_policy)os_between(KV_POLICY_DEFAULT, KV_POLICY_BORROW)};
    kv_result *result = NULL;
    const kv_status status = !writes && os_one_in(2) ? kv_mget(client, keys, count, &result)
                                                     : kv_execute(client, &txn, &result);
    const bool may_refuse = bytes + MARGIN_BYTES > KV_SIGNAL_BYTES_MAX / world.partitions;
    expect(client, "a read of several values", status,
           (writes && bytes > KV_BODY_BYTES_MAX) || (may_refuse && status != KV_OK) ? KV_TOO_LARGE
                                                                                    : KV_OK);
    for (uint32_t i = 0; i < count && status == KV_OK; i++) {
        expect_value(result, i, numbers[i]);
    }
    sizes[numbers[0]] = writes && status == KV_OK ? 0 : sizes[numbers[0]];
    kv_result_free(result);
}

static void list(kv_client *client, uint32_t key)
{
    const kv_op op = {KV_OP_SCAN, .from = names[key], .to = names[KEYS]};
    const kv_result *page = NULL;
    kv_cursor *cursor = NULL;
    expect(client, "a cursor", kv_cursor_open(client, &op, &cursor), KV_OK);
    while (kv_cursor_next(cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++, key++) {
            for (; key < KEYS - 1 && sizes[key] == 0; key++) {
            }
            expect_value(page, row, key < KEYS ? key : 0);
        }
    }
    for (; key < KEYS && kv_cursor_status(cursor) == KV_OK; key++) {
        expect_value(NULL, 0, key);
    }
    if (kv_cursor_status(cursor) != KV_SNAPSHOT_TOO_OLD) {
        expect(client, "a listing", kv_cursor_status(cursor), KV_OK);
    }
    kv_cursor_close(&cursor);
}

void mix_use_large_values(kv_client *client)
{
    static void (*const commands[])(kv_client *, uint32_t) = {
        put, append, put_if_absent, count_beyond, read_several, read_several, list};
    memset(letters, 'x', sizeof letters);
    for (uint32_t i = 0; i < COMMANDS; i++) {
        (i < 2 ? put : MIX_ANY_OF(commands))(client, (uint32_t)os_between(0, KEYS - 1));
    }
    const kv_op remove_all = {KV_OP_DELETE_RANGE, .from = names[0], .to = names[KEYS]};
    expect(client, "a deletion", kv_execute(client, &remove_all, NULL), KV_OK);
    memset(sizes, 0, sizeof sizes);
    os_count(COUNT_MIX_LARGE);
}
