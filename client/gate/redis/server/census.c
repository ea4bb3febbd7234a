/* SPDX-License-Identifier: Apache-2.0 */
/* census: PUBSUB, over all gateways. Each gateway that has subscribers keeps a list of their
 * subscriptions in a key of its own, which expires soon after the gateway has gone. PUBSUB reads
 * the lists of the others, and adds this gateway's subscriptions as they are. [gate.md, R37]
 *
 * A list is MessagePack: for each name whether it is a pattern, the name, and its subscribers. */
#include <stdlib.h>
#include <string.h>

#include "client/format/operation.h"
#include "client/gate/redis/commands/pattern.h"
#include "client/gate/redis/server/door_internal.h"
#include "multicast/wire/packer.h"

#define LIST_LAST_MS 10000
#define RENEW_S      3

/* The pause between two writes of the list. It grows with each subscription, which takes time to
 * list. */
#define PAUSE_S          0.02
#define PAUSE_PER_NAME_S 0.00002

#define LISTED_BYTES_MAX (KV_VALUE_BYTES_MAX - 2 * REDIS_PATTERN_BYTES_MAX)
#define READ_BYTES_MAX   (64 * 1024 * 1024)

struct name {
    bool pattern;
    kv_slice name;
    uint64_t count;
};

struct door_census {
    struct door *door;
    uint8_t key[sizeof REDIS_OWN_PREFIX + sizeof(uint64_t)];
    bool changed, writing, failed;
    ev_tstamp quiet_until, renew_at; /* renew_at is 0 if there is nothing to renew */
    struct kv_buffer list;           /* that is being written */
};

static int compare_names(const void *left, const void *right)
{
    const struct name *a = left, *b = right;
    return a->pattern != b->pattern ? a->pattern - b->pattern : kv_slice_compare(a->name, b->name);
}

static void add_own(void *names, bool pattern, kv_slice name)
{
    kv_buffer_append(names, &(struct name){pattern, name, 1}, sizeof(struct name));
}

/* Add this gateway's subscriptions, sort, and join equal names. Returns how many there are then. */
static size_t complete(const struct door *door, struct kv_buffer *buffer)
{
    door_channels_each(door, add_own, buffer);
    kv_buffer_reserve(buffer, 1);
    struct name *names = (struct name *)buffer->data;
    const size_t all = buffer->size / sizeof *names;
    size_t count = 0;
    qsort(names, all, sizeof *names, compare_names);
    for (size_t i = 0; i < all; i++) {
        if (count > 0 && compare_names(&names[count - 1], &names[i]) == 0) {
            names[count - 1].count += names[i].count;
        } else {
            names[count++] = names[i];
        }
    }
    return count;
}

/* ---- This gateway's list ---- */

static void write_list(struct door_errand *errand)
{
    struct door_census *census = errand->context;
    const kv_bytes key = kv_bytes_of(census->key, sizeof census->key);
    const kv_step steps[] = {kv_step_of(census->list.size > 0 ? KV_STEP_PUT : KV_STEP_DELETE, key,
                                        gate_bytes(kv_buffer_slice(&census->list))),
                             kv_step_number(KV_STEP_LAST, key, LIST_LAST_MS)};
    const kv_op op = {
        .code = KV_OP_TXN, .steps = steps, .step_count = census->list.size > 0 ? 2 : 1};
    census->failed = door_execute_as_gate(errand->gate, &op, NULL) != KV_OK;
}

static void on_written(struct door_errand *errand)
{
    struct door_census *census = errand->context;
    const ev_tstamp now = ev_now(census->door->loop);
    census->writing = false;
    census->renew_at = census->list.size > 0 ? now + RENEW_S : 0;
    if (census->failed) {
        census->quiet_until = now + RENEW_S;
    }
    kv_buffer_close(&census->list);
}

void door_census_turn(struct door_census *census)
{
    const ev_tstamp now = ev_now(census->door->loop);
    struct kv_buffer buffer = {0};
    if (census->writing || now < census->quiet_until ||
        !(census->changed || (census->renew_at != 0 && now >= census->renew_at))) {
        return;
    }
    const size_t count = complete(census->door, &buffer);
    const size_t subscriptions = buffer.size / sizeof(struct name);
    const struct name *names = (const struct name *)buffer.data;
    for (size_t i = 0; i < count && census->list.size < LISTED_BYTES_MAX; i++) {
        wire_pack_bool(&census->list, names[i].pattern);
        wire_pack_bytes(&census->list, names[i].name);
        wire_pack_uint(&census->list, names[i].count);
    }
    kv_buffer_close(&buffer);
    census->quiet_until = now + PAUSE_S + PAUSE_PER_NAME_S * (double)subscriptions;
    census->changed = false;
    census->writing = true;
    door_errands_start(
        census->door->errands,
        (struct door_errand){.work = write_list, .finish = on_written, .context = census});
}

void door_census_note(struct door_census *census)
{
    census->changed = true;
}

struct door_census *door_census_new(struct door *door)
{
    const kv_slice front = REDIS_OWN_KEY("U");
    struct door_census *census = kv_alloc_zero(1, sizeof *census);
    census->door = door;
    arc4random_buf(mempcpy(census->key, front.data, front.size), sizeof census->key - front.size);
    return census;
}

void door_census_destroy(struct door_census **census)
{
    kv_free(*census);
    *census = NULL;
}

/* ---- PUBSUB ---- */

static void reply_names(struct redis_call *call, const struct name *names, size_t count)
{
    const bool patterns = redis_word_is(call, 1, "numpat");
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        if (names[i].pattern == patterns &&
            (call->count == 2 || redis_pattern_matches(call->words[2], names[i].name))) {
            found++;
            if (!patterns) {
                redis_bulk(&call->reply, names[i].name);
            }
        }
    }
    if (patterns) {
        redis_integer(&call->reply, (int64_t)found);
    } else {
        redis_array_at(&call->reply, 0, found);
    }
}

static void finish_pubsub(struct door_errand *errand)
{
    struct redis_call *call = errand->task->calls;
    struct wire_reader reader = wire_reader_of(kv_buffer_slice(&errand->found));
    struct kv_buffer buffer = {0};
    while (wire_reader_rest(&reader) > 0) {
        struct name name = {.pattern = wire_read_bool(&reader)};
        name.name = wire_read_bytes(&reader, REDIS_PATTERN_BYTES_MAX);
        name.count = wire_read_uint(&reader, UINT32_MAX);
        if (reader.status == STATUS_OK) {
            kv_buffer_append(&buffer, &name, sizeof name);
        }
    }
    const size_t count = complete(((struct door_connection *)call->context)->door, &buffer);
    if (redis_word_is(call, 1, "numsub")) {
        redis_array(&call->reply, 2 * (size_t)(call->count - 2));
        for (uint32_t i = 2; i < call->count; i++) {
            const struct name *name = bsearch(&(struct name){.name = call->words[i]}, buffer.data,
                                              count, sizeof *name, compare_names);
            redis_bulk(&call->reply, call->words[i]);
            redis_integer(&call->reply, name == NULL ? 0 : (int64_t)name->count);
        }
    } else {
        reply_names(call, (const struct name *)buffer.data, count);
    }
    kv_buffer_close(&buffer);
}

static kv_status read_lists(struct door_errand *errand)
{
    const struct door *door = ((const struct door_connection *)errand->task->owner)->door;
    const kv_slice own = kv_slice_of(door->census->key, sizeof door->census->key);
    kv_op op = {.code = KV_OP_SCAN,
                .from = gate_bytes(REDIS_OWN_KEY("U")),
                .to = gate_bytes(REDIS_OWN_KEY("V"))};
    struct kv_buffer from = {0};
    kv_status status = KV_OK;
    for (bool more = true; more && errand->found.size < READ_BYTES_MAX;) {
        kv_result *page = NULL;
        status = door_execute_as_gate(errand->gate, &op, &page);
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            const kv_bytes list = kv_result_value(page, row);
            if (!kv_slice_equal(gate_slice(kv_result_key(page, row)), own)) {
                kv_buffer_append(&errand->found, list.data, list.size);
            }
        }
        more = kv_result_more(page) &&
               kvctl_key_after(kv_result_key(page, kv_result_count(page) - 1), &from);
        op.from = gate_bytes(kv_buffer_slice(&from));
        kv_result_free(page);
    }
    kv_buffer_close(&from);
    return status;
}

static void run_pubsub(struct redis_call *call)
{
    struct door_errand *errand = call->context;
    if (!(redis_word_is(call, 1, "channels") && call->count <= 3 &&
          call->words[call->count - 1].size <= REDIS_PATTERN_BYTES_MAX) &&
        !(redis_word_is(call, 1, "numpat") && call->count == 2) &&
        !redis_word_is(call, 1, "numsub")) {
        redis_unknown_subcommand(call);
        return;
    }
    if (!gate_account_reads_messages(errand->account)) {
        redis_error(&call->reply, "NOPERM a user with prefixes cannot use PUBSUB");
        return;
    }
    const kv_status status = read_lists(errand);
    if (status == KV_OK) {
        errand->finish = finish_pubsub;
    } else {
        gate_reply_failure(&call->reply, status, /* client */ NULL, /* wrote */ false);
    }
}

const struct redis_command door_census_commands[] = {
    {"pubsub", -2, REDIS_KEYS_NONE, REDIS_WAY_ERRAND, run_pubsub, 0},
    {0},
};
