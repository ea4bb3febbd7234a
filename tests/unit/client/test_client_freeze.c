/* SPDX-License-Identifier: Apache-2.0 */
/* kv_freeze says "done" only when each partition obeys, and tells its failures apart. The rest of
 * libkv is replaced by a cluster that behaves as one row of a table says. */
#include <string.h>

#include "client/lib/admin/kv_directory.h"
#include "client/lib/kv_internal.h"
#include "tests/support/cases.h"

/* A fake ignores most of its arguments. NOLINTBEGIN(misc-unused-parameters) */
#pragma GCC diagnostic ignored "-Wunused-parameter"

#define TIMEOUT_MS 1000
#define SOON_US    50000
#define NEVER_US   UINT64_MAX

static struct row {
    kv_status expected;
    const char *text;
    kv_status map, partition; /* the answers to these questions */
    uint64_t rivals_until_us, born_us, obeys_us;
    bool is_sealed, lacks_memory, is_busy, is_spent_meanwhile;
} row;

thread_local struct kv_thread kv_thread;
static kv_client fake;
static uint64_t now_us, revision;
static const char *last_error;

uint64_t kv_now_us(void)
{
    return now_us;
}

void kv_run_for(kv_client *client, uint64_t us)
{
    now_us += us;
    assert_true(now_us / 1000 <= TIMEOUT_MS);
}

int kv_client_run(kv_client *client, int timeout_ms)
{
    assert_false(client->spent);
    client->spent = row.is_spent_meanwhile;
    client->flying -= !client->spent;
    return 0;
}

void kv_set_error(kv_client *client, const char *format, ...)
{
    last_error = format;
}

void kv_refuse_call(kv_client *client, const char *error)
{
    last_error = error;
}

bool kv_may_block(kv_client *client)
{
    return kv_require(client, !client->in_callback, "in a callback");
}

void *kv_try_alloc(kv_client *client, size_t size)
{
    return row.lacks_memory ? NULL : kv_alloc_zero(1, size);
}

kv_status kv_directory_get(kv_client *client, struct wire_directory *ret)
{
    wire_directory_found(ret, 2);
    return row.map;
}

kv_status kv_directory_set(kv_client *client, const struct wire_directory *next)
{
    if (now_us < row.rivals_until_us) {
        return KV_MISMATCH;
    }
    revision = next->wanted.freezes.revision;
    return KV_OK;
}

uint32_t client_partitions(const struct client *client)
{
    return now_us < row.born_us ? 1 : 2;
}

kv_status kv_execute_command(kv_client *client, struct kv_sending sending, kv_result **ret)
{
    assert_in_range(sending.aim->group.value, 1, client_partitions(NULL));
    return client->spent ? KV_CLOSED : client->flying > 0 ? KV_BUSY : row.partition;
}

int64_t kv_result_number(const kv_result *result)
{
    return (int64_t)revision - (now_us < row.obeys_us);
}

void kv_result_free(kv_result *result) {}

static void begin(struct row next)
{
    static struct wire_command command;
    row = next;
    fake = (kv_client){.timeout_ms = TIMEOUT_MS,
                       .command = &command,
                       .outstanding_max = 1,
                       .flying = row.is_busy,
                       .sealed = row.is_sealed ? (void *)&row : NULL};
    now_us = revision = 0;
    last_error = "";
}

CASE(each_outcome_says_whether_the_setting_stands)
{
    static const char stands[] = "the setting stands";
    static const struct row rows[] = {
        {KV_OK, "", .rivals_until_us = SOON_US},
        {KV_OK, "", .born_us = SOON_US},
        {KV_OK, "", .obeys_us = SOON_US},
        {KV_OK, "", .is_busy = true},
        {KV_REFUSED, "Byzantine", .is_sealed = true},
        {KV_CLOSED, "", .lacks_memory = true},
        {KV_UNAVAILABLE, "", .map = KV_UNAVAILABLE},
        {KV_UNAVAILABLE, "nothing was changed", .rivals_until_us = NEVER_US},
        {KV_UNAVAILABLE, stands, .born_us = NEVER_US},
        {KV_UNAVAILABLE, stands, .obeys_us = NEVER_US},
        {KV_UNAVAILABLE, stands, .partition = KV_IN_DOUBT},
        {KV_INTERRUPTED, stands, .partition = KV_INTERRUPTED},
        {KV_CLOSED, stands, .is_busy = true, .is_spent_meanwhile = true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin(rows[i]);
        assert_int_equal(kv_freeze(&fake, kv_bytes_of("a", 1), KV_FROZEN), row.expected);
        assert_non_null(strstr(last_error, row.text));
        assert_int_equal(revision > 0, row.expected == KV_OK || row.text == stands);
        assert_true(row.expected != KV_OK || now_us >= row.obeys_us);
    }
}

static void ignore(void *context, kv_bytes prefix, kv_freeze_kind kind) {}

CASE(a_wrong_call_changes_nothing)
{
    static struct kv_thread other;
    const kv_bytes prefix = kv_bytes_of("a", 1);
    begin((struct row){0});
    assert_int_equal(kv_freeze(&fake, kv_bytes_of(NULL, 1), KV_FROZEN), KV_INVALID);
    assert_int_equal(kv_freeze(&fake, prefix, (kv_freeze_kind)(KV_MIRRORED + 1)), KV_INVALID);
    assert_int_equal(kv_freeze_list(&fake, NULL, NULL), KV_INVALID);
    assert_int_equal(kv_freeze_list(&fake, ignore, NULL), KV_OK);
    for (int slip = 0; slip < 3; slip++) {
        kv_client *client = slip == 0 ? NULL : &fake;
        fake.in_callback = slip == 1;
        fake.owner = slip == 2 ? &other : NULL;
        assert_int_equal(kv_freeze(client, prefix, KV_FROZEN), KV_INVALID);
        assert_int_equal(kv_freeze_list(client, ignore, NULL), KV_INVALID);
    }
    assert_int_equal(revision, 0);
}

CASES_MAIN(NULL, NULL)

/* NOLINTEND(misc-unused-parameters) */
