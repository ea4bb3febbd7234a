/* SPDX-License-Identifier: Apache-2.0 */
/* kv_snapshot: opens a snapshot by asking all partitions until nothing has changed between two
 * rounds, and reads its views. [docs/internals/protocol/snapshots.md, SN6 to SN10] */
#include "client/core/views/client_rounds.h"
#include "client/lib/snapshots/kv_snapshot_internal.h"
#include "multicast/base/little_endian.h"

#include <endian.h>
#include <string.h>
#include <sys/param.h>

/* After this time a read asks every view, so that none of them is dropped as idle. Nodes keep
 * a view for a minute and five seconds. */
#define TOUCH_US 3000000

/* A read waits this long for a view that it asks only to keep it alive. */
#define TOUCH_WAIT_US 1000000

/* ---- Requests to several groups at once ---- */

static uint64_t soon_us(const kv_snapshot *snapshot, uint64_t near_us)
{
    return client_rounds_soon_us(kv_now_us(), near_us, kv_client_round_trip_us(snapshot->client));
}

static void on_reply(void *context, kv_status status, kv_result *result)
{
    struct reply *reply = context;
    KV_ASSERT(reply->pending);
    *reply = (struct reply){.status = status, .result = kv_result_keep(result)};
    reply->status = result != NULL && reply->result == NULL ? KV_CLOSED : status;
}

static void forget_replies(kv_snapshot *snapshot)
{
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        KV_ASSERT(!snapshot->replies[g].pending); /* A pending callback would outlive the call. */
        kv_result_free(snapshot->replies[g].result);
        snapshot->replies[g] = (struct reply){.status = KV_OK};
    }
}

/* Callbacks use client->command, so wait for room before it is filled. */
static void await_room(kv_client *client)
{
    while (client->flying >= client->outstanding_max && !client->spent) {
        (void)kv_client_run(client, -1);
    }
}

/* Send client->command to the leader of a group, or to the node that has its view. */
static void ask_with(kv_snapshot *snapshot, uint32_t group, bool leader, struct kv_sending sending)
{
    kv_client *client = snapshot->client;
    const struct client_aim aim = {.group = {(uint16_t)group},
                                   .node = leader ? KV_NODE_NONE : snapshot->views[group].node};
    struct reply *reply = &snapshot->replies[group];
    KV_ASSERT(!reply->pending && reply->result == NULL); /* SN6: rounds do not overlap */
    client->command->view = (struct wire_view){snapshot->views[group].id, snapshot->opener, 0};
    sending.aim = &aim;
    sending.stale_ok = !leader;
    reply->pending = true;
    const kv_status status = kv_submit_command(client, sending, on_reply, reply);
    if (status != KV_OK) {
        *reply = (struct reply){.status = status};
    }
}

static void ask(kv_snapshot *snapshot, uint32_t group, bool leader, uint64_t until_us)
{
    ask_with(snapshot, group, leader, (struct kv_sending){.deadline_us = until_us});
}

/* Returns the first failure of a partition. A lost view takes precedence over other failures. */
static kv_status await_replies(kv_snapshot *snapshot)
{
    kv_status status = KV_OK;
    for (uint32_t g = 0; g <= snapshot->count; g++) {
        const struct reply *reply = &snapshot->replies[g];
        while (reply->pending) {
            (void)kv_client_run(snapshot->client, -1);
        }
        if (g > 0 && (status == KV_OK || reply->status == KV_SNAPSHOT_TOO_OLD)) {
            status = reply->status;
        }
    }
    return status;
}

static void ask_view(kv_snapshot *snapshot, uint32_t group, int64_t bits, uint64_t until_us)
{
    struct wire_command *command = snapshot->client->command;
    await_room(snapshot->client);
    wire_command_begin(command, WIRE_OP_VIEW);
    command->keys[command->key_count++] = snapshot->range.from;
    command->keys[command->key_count++] = snapshot->range.to;
    command->number = bits;
    ask(snapshot, group, (bits & (WIRE_VIEW_CLOSE | WIRE_VIEW_RESUME)) == 0, until_us);
}

/* Send CLOSE or RESUME for all views. If a request is lost, its node's timer does the same. */
static void tell_all(kv_snapshot *snapshot, int64_t bits)
{
    char error[KV_ERROR_BYTES_MAX];
    memcpy(error, snapshot->client->error, sizeof error);
    const uint32_t first = bits == WIRE_VIEW_CLOSE ? 1 : 0; /* the oracle has no view to close */
    for (uint32_t g = first; g <= snapshot->count; g++) {
        if (snapshot->views[g].node.value != 0) {
            ask_view(snapshot, g, bits, soon_us(snapshot, CLIENT_ROUNDS_BRIEF_US));
        }
    }
    (void)await_replies(snapshot);
    forget_replies(snapshot);
    memcpy(snapshot->client->error, error, sizeof error);
}

/* ---- Opening ---- */

/* Give the round the replies of the groups from `first` on. */
static void take_replies(kv_snapshot *snapshot, struct client_rounds *rounds, uint32_t first)
{
    for (uint32_t g = first; g <= snapshot->count; g++) {
        const kv_result *result = snapshot->replies[g].result;
        if (snapshot->replies[g].status != KV_OK || result == NULL) {
            client_rounds_take(rounds, g, /* answer */ NULL);
            continue;
        }
        const bool has_view = result->count == 1 && result->rows[0].value.size == sizeof(uint64_t);
        if (has_view) {
            memcpy(&snapshot->positions[g], result->rows[0].value.data, sizeof(uint64_t));
            snapshot->positions[g] = be64toh(snapshot->positions[g]);
        }
        client_rounds_take(rounds, g,
                           &(struct client_view_answer){.node = result->node,
                                                        .has_view = has_view,
                                                        .more = result->more,
                                                        .number = (uint64_t)result->number,
                                                        .hint = result->hint});
    }
    if (rounds->count > snapshot->count) {
        snapshot->count = rounds->count;
        client_ask_map(snapshot->client->core, 0);
    }
    forget_replies(snapshot);
}

/* [SN8] Over long links, the rest that leaders take after another opener's pause can outlast the
 * default timeout. A timeout that the program has chosen holds. */
static uint64_t extended_us(const kv_client *client, uint64_t until_us)
{
    const uint64_t pause_us = CLIENT_ROUNDS_PAUSE_ROUND_TRIPS * kv_client_round_trip_us(client);
    return client->timeout_is_default ? until_us + WIRE_VIEW_PAUSE_COST * pause_us : until_us;
}

static kv_status find_quiet_moment(kv_snapshot *snapshot, uint64_t deadline_us)
{
    const bool may_pause = (snapshot->flags & KV_SNAPSHOT_NO_PAUSE) == 0;
    const int64_t bits = (snapshot->flags & KV_SNAPSHOT_FOR_WATCH) != 0 ? WIRE_VIEW_FOR_WATCH : 0;
    const int64_t past_bits =
        snapshot->past.at_us != 0 ? WIRE_VIEW_UNDATED | WIRE_VIEW_KEEP_DATE : 0;
    struct client_rounds rounds = {
        .views = snapshot->views, .count = snapshot->count, .may_pause = may_pause};
    for (;;) {
        const uint64_t began_us = kv_now_us();
        const uint32_t first = client_rounds_begin(&rounds, began_us);
        const uint64_t until_us = extended_us(snapshot->client, deadline_us);
        const uint64_t answer_us =
            MIN(until_us,
                kv_instant_add((kv_instant){began_us}, snapshot->client->timeout_ms * 1000).us);
        for (uint32_t g = first; g <= snapshot->count; g++) {
            ask_view(snapshot, g, bits | past_bits | client_rounds_flags(&rounds, g),
                     g == 0 ? MIN(answer_us, soon_us(snapshot, CLIENT_ROUNDS_BRIEF_US))
                            : answer_us);
        }
        kv_status status = await_replies(snapshot);
        take_replies(snapshot, &rounds, first);
        const uint64_t gap_us =
            client_rounds_end(&rounds, kv_now_us(), kv_client_round_trip_us(snapshot->client));
        if (status == KV_OK && !rounds.is_stable && kv_now_us() + gap_us >= until_us) {
            status = KV_UNAVAILABLE;
            kv_set_error(snapshot->client,
                         "the range kept changing, and its writers %s; try again, or use a "
                         "smaller range",
                         may_pause ? "could not be paused for long enough" : "were not paused");
        }
        const bool over = status != KV_OK || rounds.is_stable;
        if (client_rounds_hold_writers(&rounds) && (over || rounds.wait_us > 0)) {
            tell_all(snapshot, WIRE_VIEW_RESUME);
        }
        if (over) {
            return status;
        }
        kv_run_for(snapshot->client, gap_us);
    }
}

/* [tags.md, TG4] One view of a whole range is a snapshot at once. A watch needs all partitions. */
static kv_status open_views(kv_snapshot *snapshot, uint64_t until_us)
{
    struct client *core = snapshot->client->core;
    uint32_t group = (snapshot->flags & KV_SNAPSHOT_FOR_WATCH) == 0
                         ? client_partition_of_range(core, snapshot->range).value
                         : 0;
    for (uint32_t tries = 0; group != 0 && tries < CLIENT_RANGE_TRIES_MAX; tries++) {
        snapshot->first = group;
        snapshot->count = group;
        ask_view(snapshot, group, WIRE_VIEW_ALONE | WIRE_VIEW_MAY_NARROW, until_us);
        const kv_status status = await_replies(snapshot);
        const kv_result *result = snapshot->replies[group].result;
        const bool has_view = status == KV_OK && result->count == 1;
        if (has_view) {
            snapshot->views[group] = (struct client_view){(uint64_t)result->number, result->node};
        }
        group = status == KV_OK ? result->hint : 0;
        forget_replies(snapshot);
        if (has_view || status != KV_OK) {
            return status;
        }
        client_ask_map(core, 0);
    }
    snapshot->first = 1;
    snapshot->count = client_partitions(core);
    return find_quiet_moment(snapshot, until_us);
}

static kv_slice keep_bound(uint8_t to[KV_KEY_BYTES_MAX], const void *data, size_t size)
{
    if (size > 0) {
        memcpy(to, data, size);
    }
    return kv_slice_of(to, size);
}

static void keep_range(kv_snapshot *snapshot, struct wire_range asked)
{
    uint8_t room[WIRE_RANGE_ROOM_BYTES];
    const struct wire_range range = wire_range_fit(asked, room);
    snapshot->range.from = keep_bound(snapshot->from, range.from.data, range.from.size);
    snapshot->range.to = keep_bound(snapshot->to, range.to.data, range.to.size);
}

static void make_name(kv_snapshot *snapshot)
{
    const kv_slice bounds[] = {snapshot->range.from, snapshot->range.to};
    uint8_t bytes[NAME_BYTES_MAX] = {(uint8_t)(snapshot->flags & KV_SNAPSHOT_FOR_WATCH)};
    size_t size = 1;
    if (snapshot->past.at_us != 0) {
        bytes[0] |= NAME_PAST;
        kv_le_put_u64(bytes + size, snapshot->past.at_us);
        size += sizeof(uint64_t);
    }
    for (size_t i = 0; i < 2; i++) {
        kv_le_put_u16(bytes + size, (uint16_t)bounds[i].size);
        memcpy(bytes + size + 2, bounds[i].data, bounds[i].size);
        size += 2 + bounds[i].size;
    }
    for (uint32_t g = snapshot->first; g <= snapshot->count; g++) {
        kv_le_put_u16(bytes + size, snapshot->views[g].node.value);
        kv_le_put_u64(bytes + size + 2, snapshot->views[g].id);
        kv_le_put_u64(bytes + size + 10, snapshot->positions[g]);
        size += bytes[0] != 0 ? 18 : 10;
    }
    bytes[0] |= (uint8_t)((snapshot->first - 1) << NAME_FIRST_SHIFT);
    snapshot->name[0] = 's';
    sodium_bin2base64(snapshot->name + 1, sizeof snapshot->name - 1, bytes, size, NAME_ENCODING);
}

static bool read_bound(struct kv_le_reader *reader, uint8_t room[KV_KEY_BYTES_MAX], kv_slice *ret)
{
    const uint16_t size = kv_le_read_u16(reader);
    const void *data = kv_le_read_bytes(reader, size);
    if (reader->failed || size > KV_KEY_BYTES_MAX) {
        return false;
    }
    *ret = keep_bound(room, data, size);
    return true;
}

static bool read_name(kv_snapshot *snapshot, const char *name)
{
    uint8_t bytes[NAME_BYTES_MAX];
    size_t size = 0;
    if (name[0] != 's' || sodium_base642bin(bytes, sizeof bytes, name + 1, strlen(name + 1), NULL,
                                            &size, NULL, NAME_ENCODING) != 0) {
        return false;
    }
    struct kv_le_reader reader = {kv_slice_of(bytes, size), false};
    const unsigned flags = kv_le_read_u8(&reader);
    snapshot->flags = flags % (1U << NAME_FIRST_SHIFT);
    if (snapshot->flags == (NAME_PAST | KV_SNAPSHOT_FOR_WATCH)) {
        snapshot->flags = KV_SNAPSHOT_FOR_WATCH;
        snapshot->past.at_us = kv_le_read_u64(&reader);
    }
    snapshot->count = flags >> NAME_FIRST_SHIFT;
    snapshot->first = snapshot->count + 1;
    if (!read_bound(&reader, snapshot->from, &snapshot->range.from) ||
        !read_bound(&reader, snapshot->to, &snapshot->range.to)) {
        return false;
    }
    bool sound = snapshot->flags <= KV_SNAPSHOT_FOR_WATCH;
    while (sound && !kv_le_reader_is_done(&reader) && snapshot->count + 1 < KV_GROUPS_MAX) {
        struct client_view *view = &snapshot->views[++snapshot->count];
        view->node.value = kv_le_read_u16(&reader);
        view->id = kv_le_read_u64(&reader);
        snapshot->positions[snapshot->count] = snapshot->flags != 0 ? kv_le_read_u64(&reader) : 0;
        sound = !reader.failed && view->id != 0 && view->node.value >= 1 &&
                view->node.value <= KV_NODES_MAX;
    }
    const bool is_alone = snapshot->count == snapshot->first && snapshot->flags == 0;
    return sound && kv_le_reader_is_done(&reader) && snapshot->count > 0 &&
           (snapshot->first == 1 || is_alone);
}

/* Find the cluster, and allocate a snapshot that has no views yet. */
static kv_status begin(kv_client *client, uint64_t until_us, kv_snapshot **ret)
{
    if (client->sealed != NULL) {
        kv_set_error(client, "a Byzantine fault-tolerant service has no snapshots");
        return KV_REFUSED;
    }
    if (!kv_find_cluster(client, until_us)) {
        return client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client);
    }
    *ret = kv_try_alloc(client, sizeof **ret);
    if (*ret == NULL) {
        return KV_CLOSED;
    }
    (*ret)->client = client;
    (*ret)->forks = kv_forks();
    return KV_OK;
}

static kv_status open_snapshot(kv_client *client, kv_bytes from, kv_bytes to, unsigned flags,
                               uint64_t at_us, kv_snapshot **ret)
{
    *ret = NULL;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, flags <= (KV_SNAPSHOT_FOR_WATCH | KV_SNAPSHOT_NO_PAUSE),
                    "a flag is unknown to this version of libkv")) {
        return KV_INVALID;
    }
    const uint64_t until_us = kv_instant_add(kv_now(), client->timeout_ms * 1000).us;
    kv_status status = kv_check_op(client, &(kv_op){.code = KV_OP_SCAN, .from = from, .to = to});
    if (status == KV_OK) {
        status = begin(client, until_us, ret);
    }
    if (status != KV_OK) {
        return status;
    }
    kv_snapshot *snapshot = *ret;
    snapshot->flags = flags;
    keep_range(snapshot, (struct wire_range){{from.data, from.size}, {to.data, to.size}});
    snapshot->opener = kv_random();
    snapshot->past.at_us = at_us;
    if (at_us != 0) {
        status = kv_history_seek(client, snapshot->range, at_us, &(struct token){0});
    }
    status = status == KV_OK ? open_views(snapshot, until_us) : status;
    if (status != KV_OK) {
        kv_snapshot_close(ret);
        return status;
    }
    snapshot->touched_us = kv_now_us();
    make_name(snapshot);
    return KV_OK;
}

kv_status kv_snapshot_open(kv_client *client, kv_bytes from, kv_bytes to, unsigned flags,
                           kv_snapshot **ret)
{
    return open_snapshot(client, from, to, flags, /* at_us */ 0, ret);
}

kv_snapshot *kv_snapshot_of_views(kv_client *client, struct wire_range range,
                                  const struct client_aim *views)
{
    kv_snapshot *snapshot = kv_alloc_zero(1, sizeof *snapshot);
    snapshot->client = client;
    snapshot->forks = kv_forks();
    snapshot->touched_us = kv_now_us();
    snapshot->first = MAX(views->group.value, 1);
    snapshot->count = views->view_count;
    memcpy(snapshot->views + 1, views->views, views->view_count * sizeof *views->views);
    keep_range(snapshot, range);
    make_name(snapshot);
    return snapshot;
}

/* [history.md, H11] The positions of a snapshot for a watch say which changes it shows. */
kv_status kv_snapshot_open_at(kv_client *client, kv_bytes from, kv_bytes to, uint64_t unix_us,
                              kv_snapshot **ret)
{
    return open_snapshot(client, from, to, KV_SNAPSHOT_FOR_WATCH, MAX(unix_us, 1), ret);
}

struct kv_past *kv_snapshot_past(kv_snapshot *snapshot)
{
    snapshot->past.snapshot = snapshot;
    snapshot->past.partitions = snapshot->count;
    snapshot->past.positions = snapshot->positions;
    return snapshot->past.at_us != 0 ? &snapshot->past : NULL;
}

kv_status kv_snapshot_attach(kv_client *client, const char *name, kv_snapshot **ret)
{
    *ret = NULL;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, name != NULL, "the snapshot's name is NULL")) {
        return KV_INVALID;
    }
    const kv_status status =
        begin(client, kv_instant_add(kv_now(), client->timeout_ms * 1000).us, ret);
    if (status != KV_OK) {
        return status;
    }
    if (!read_name(*ret, name)) {
        kv_snapshot_detach(ret);
        kv_set_error(client, "that is not the name of a snapshot; copy the whole name");
        return KV_INVALID;
    }
    make_name(*ret);
    return KV_OK;
}

kv_client *kv_snapshot_client(const kv_snapshot *snapshot)
{
    return snapshot->client;
}

const char *kv_snapshot_name(const kv_snapshot *snapshot)
{
    return snapshot->name;
}

void kv_snapshot_detach(kv_snapshot **snapshot)
{
    if (*snapshot != NULL) {
        kv_renewal_stop(*snapshot);
        kv_past_close(&(*snapshot)->past);
    }
    kv_free(*snapshot);
    *snapshot = NULL;
}

void kv_snapshot_close(kv_snapshot **snapshot)
{
    KV_CLAIM(claim, *snapshot == NULL ? NULL : (*snapshot)->client);
    /* A child only detaches, because its parent may still be reading. */
    if (claim.is_held && !(*snapshot)->client->in_callback && (*snapshot)->forks == kv_forks()) {
        tell_all(*snapshot, WIRE_VIEW_CLOSE);
    }
    kv_snapshot_detach(snapshot);
}

/* ---- Reading ---- */

/* The keys of a GET or MGET, and what has been found of them. */
struct lookup {
    uint32_t count;
    uint64_t until_us;
    bool touches;                       /* the views without a key of it are asked too */
    bool spans;                         /* the keys are believed to be in several partitions */
    kv_result *kept[2 * KV_GROUPS_MAX]; /* that the rows borrow from */
    uint32_t kept_count;
    uint8_t *believed; /* these two lie after the rows */
    bool *sought;
    struct wire_row rows[];
};

/* Returns NULL if there is no memory. */
static struct lookup *lookup_new(kv_client *client, uint32_t count)
{
    const size_t key_bytes = sizeof(struct wire_row) + sizeof(uint8_t) + sizeof(bool);
    struct lookup *lookup = kv_try_alloc(client, sizeof *lookup + count * key_bytes);
    if (lookup != NULL) {
        lookup->count = count;
        lookup->believed = (uint8_t *)(lookup->rows + count);
        lookup->sought = (bool *)(lookup->believed + count);
    }
    return lookup;
}

static bool is_asked(const struct lookup *lookup, uint32_t i, uint32_t group, bool believed)
{
    return lookup->sought[i] && (lookup->believed[i] == group) == believed;
}

/* A view that is only touched must not fail the read because its node is slow. */
static void forgive_touches(kv_snapshot *snapshot, const bool touched[KV_GROUPS_MAX])
{
    for (uint32_t g = snapshot->first; g <= snapshot->count; g++) {
        struct reply *reply = &snapshot->replies[g];
        if (touched[g] && reply->status != KV_SNAPSHOT_TOO_OLD) {
            reply->status = KV_OK;
        }
    }
}

/* Ask each view for the missing keys that it is believed to have, or for the other ones. */
static kv_status look_up(kv_snapshot *snapshot, struct lookup *lookup, bool believed)
{
    struct wire_command *command = snapshot->client->command;
    bool touched[KV_GROUPS_MAX] = {false};
    KV_ASSERT(lookup->count <= command->room.count); /* checking the operation has made room */
    for (uint32_t g = snapshot->first; g <= snapshot->count; g++) {
        uint64_t until_us = lookup->until_us;
        await_room(snapshot->client);
        wire_command_begin(command, WIRE_OP_MGET);
        for (uint32_t i = 0; i < lookup->count; i++) {
            if (is_asked(lookup, i, g, believed)) {
                command->keys[command->key_count++] = lookup->rows[i].key;
            }
        }
        touched[g] = command->key_count == 0 && believed && lookup->touches;
        if (touched[g]) {
            command->keys[command->key_count++] = lookup->rows[0].key;
            until_us = MIN(until_us, soon_us(snapshot, TOUCH_WAIT_US));
        }
        if (command->key_count > 0) {
            ask_with(snapshot, g, /* leader */ false,
                     (struct kv_sending){.deadline_us = until_us,
                                         .is_uncounted = touched[g],
                                         .is_part = lookup->spans});
        }
    }
    (void)await_replies(snapshot);
    forgive_touches(snapshot, touched);
    const kv_status status = await_replies(snapshot);
    for (uint32_t g = snapshot->first; g <= snapshot->count && status == KV_OK; g++) {
        kv_result *result = snapshot->replies[g].result;
        for (uint32_t i = 0, row = 0; i < lookup->count; i++) {
            if (!is_asked(lookup, i, g, believed)) {
                continue;
            }
            if (result->rows[row].present) {
                lookup->rows[i] = result->rows[row];
            }
            row++;
        }
        KV_ASSERT(lookup->kept_count < sizeof lookup->kept / sizeof(kv_result *));
        lookup->kept[lookup->kept_count++] = result;
        snapshot->replies[g].result = NULL;
    }
    forget_replies(snapshot);
    return status;
}

static kv_status read_keys(kv_snapshot *snapshot, const kv_op *op, struct lookup *lookup,
                           kv_result **ret)
{
    kv_client *client = snapshot->client;
    const uint64_t now_us = kv_now_us();
    lookup->touches = snapshot->touched_us == 0 || now_us - snapshot->touched_us > TOUCH_US;
    for (uint32_t i = 0; i < lookup->count; i++) {
        const kv_bytes given = op->code == KV_OP_MGET ? op->keys[i] : op->key;
        const kv_slice key = kv_slice_of(given.data, given.size);
        if (!wire_range_has(snapshot->range, key)) {
            kv_set_error(client, "a key is outside the snapshot's range");
            return KV_INVALID;
        }
        lookup->rows[i].key = key;
        lookup->sought[i] = true;
        lookup->believed[i] = (uint8_t)client_partition_of(client->core, key).value;
        lookup->spans |= lookup->believed[i] != lookup->believed[0];
    }
    kv_status status = look_up(snapshot, lookup, /* believed */ true);
    for (uint32_t i = 0; i < lookup->count; i++) {
        lookup->sought[i] = !lookup->rows[i].present;
    }
    if (status == KV_OK) {
        status = look_up(snapshot, lookup, /* believed */ false);
    }
    if (status != KV_OK) {
        return status;
    }
    if (lookup->touches) {
        snapshot->touched_us = now_us;
    }
    return kv_give_rows(client, op->code,
                        &(kv_result){.count = lookup->count, .rows = lookup->rows}, ret);
}

struct client_aim kv_snapshot_aim(const kv_snapshot *snapshot)
{
    return (struct client_aim){.views = snapshot->views + 1,
                               .view_count = snapshot->count,
                               .group = {snapshot->first > 1 ? (uint16_t)snapshot->first : 0}};
}

void kv_snapshot_narrow(kv_snapshot *snapshot)
{
    struct wire_command *command = snapshot->client->command;
    const struct wire_range range = wire_range_common(wire_command_range(command), snapshot->range);
    command->keys[0] = range.from;
    command->keys[1] = range.to;
    snapshot->touched_us = kv_now_us();
}

static kv_status read_range(kv_snapshot *snapshot, const kv_op *op, kv_result **ret)
{
    const struct client_aim aim = kv_snapshot_aim(snapshot);
    const struct kv_sending sending = {
        .deadline_us = op->deadline_us, .aim = &aim, .counts = op->code == KV_OP_COUNT};
    kv_snapshot_narrow(snapshot);
    snapshot->client->command->number |= WIRE_SCAN_VERSIONS;
    return kv_execute_command(snapshot->client, sending, ret);
}

/* A node that has left the cluster will never answer. One that refuses connections is not running,
 * and will have no views when it runs again. */
static bool has_lost_a_node(const kv_snapshot *snapshot)
{
    bool lost = false;
    for (uint32_t g = snapshot->first; g <= snapshot->count; g++) {
        const kv_node_id node = snapshot->views[g].node;
        lost = lost || client_node_endpoint(snapshot->client->core, node).size == 0 ||
               kv_is_gone(snapshot->client, node);
    }
    return lost;
}

bool kv_snapshot_is_lost(const kv_snapshot *snapshot, kv_status status)
{
    return status == KV_SNAPSHOT_TOO_OLD || (status == KV_UNAVAILABLE && has_lost_a_node(snapshot));
}

kv_status kv_snapshot_read_views(kv_snapshot *snapshot, const kv_op *op, kv_result **ret)
{
    kv_client *client = snapshot->client;
    const bool of_keys = !kv_reads_range(op->code);
    kv_status status = kv_check_op(client, op);
    if (status == KV_OK && of_keys) {
        struct lookup *lookup = lookup_new(client, op->code == KV_OP_MGET ? op->count : 1);
        if (lookup == NULL) {
            return KV_CLOSED;
        }
        lookup->until_us = kv_deadline_of(client, op);
        status = read_keys(snapshot, op, lookup, ret);
        while (lookup->kept_count > 0) {
            kv_result_free(lookup->kept[--lookup->kept_count]);
        }
        kv_free(lookup);
    } else if (status == KV_OK) {
        status = read_range(snapshot, op, ret);
    }
    if (kv_snapshot_is_lost(snapshot, status)) {
        kv_set_error(client, "a node has dropped its part of the snapshot: it was "
                             "closed, " KV_SNAPSHOT_LOST_TEXT);
        return KV_SNAPSHOT_TOO_OLD;
    }
    return status;
}

/* A read of a range asks every partition. If the snapshot is lost, the next real read says so. */
void kv_snapshot_touch(kv_snapshot *snapshot)
{
    if (kv_now_us() - snapshot->touched_us > TOUCH_US) {
        const struct kv_counting before = kv_count_as(snapshot->client, KV_COUNT_NONE);
        (void)kv_snapshot_read_views(snapshot, &(kv_op){.code = KV_OP_KEYS, .limit = 1}, NULL);
        kv_count_as_before(snapshot->client, before);
    }
}

static kv_status read_moment(kv_snapshot *snapshot, const kv_op *op, kv_result **ret)
{
    kv_client *client = snapshot->client;
    const bool of_keys = !kv_reads_range(op->code);
    struct kv_past *past = kv_snapshot_past(snapshot);
    if (past == NULL || of_keys) {
        return past == NULL ? kv_snapshot_read_views(snapshot, op, ret)
                            : kv_past_read_keys(past, op, ret);
    }
    const kv_status status = kv_check_op(client, op);
    if (status != KV_OK) {
        return status;
    }
    const struct wire_range asked = wire_command_range(client->command);
    return kv_past_read_range(past, op, wire_range_common(asked, snapshot->range), ret);
}

kv_status kv_snapshot_execute(kv_snapshot *snapshot, const kv_op *op, kv_result **ret)
{
    if (ret != NULL) {
        *ret = NULL;
    }
    KV_CLAIM(claim, snapshot == NULL ? NULL : snapshot->client);
    if (!claim.is_held || !kv_require(snapshot->client, op != NULL, "the operation is NULL") ||
        !kv_may_block(snapshot->client)) {
        return KV_INVALID;
    }
    kv_client *client = snapshot->client;
    if (op->code != KV_OP_GET && op->code != KV_OP_MGET && !kv_reads_range(op->code)) {
        kv_set_error(client, "a snapshot takes only get, mget, scan, reverse scan, keys and count");
        return KV_INVALID;
    }
    const struct kv_counting before = kv_count_begin_one(client);
    const kv_status status = read_moment(snapshot, op, ret);
    kv_count_end_one(client, before);
    return status;
}

kv_status kv_snapshot_watch(kv_snapshot *snapshot, kv_bytes prefix, kv_watch **ret)
{
    kv_watch_position positions[KV_GROUPS_MAX];
    uint8_t room[KV_KEY_BYTES_MAX];
    *ret = NULL;
    KV_CLAIM(claim, snapshot == NULL ? NULL : snapshot->client);
    if (!claim.is_held || !kv_require_prefix(snapshot->client, prefix)) {
        return KV_INVALID;
    }
    if ((snapshot->flags & KV_SNAPSHOT_FOR_WATCH) == 0 || snapshot->past.at_us != 0 ||
        !wire_range_is_within(wire_range_of_prefix(kv_slice_of(prefix.data, prefix.size), room),
                              snapshot->range)) {
        kv_set_error(snapshot->client, "the snapshot must be opened with KV_SNAPSHOT_FOR_WATCH, "
                                       "and its range must contain the prefix");
        return KV_INVALID;
    }
    for (uint32_t g = snapshot->first; g <= snapshot->count; g++) {
        positions[g - 1] = (kv_watch_position){g, wire_watch_index(snapshot->positions[g] + 1)};
    }
    return kv_watch_open(snapshot->client, prefix, positions, snapshot->count,
                         snapshot->client->timeout_ms, ret);
}
