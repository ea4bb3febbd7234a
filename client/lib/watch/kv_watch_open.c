/* SPDX-License-Identifier: Apache-2.0 */
/* kv_watch_open: finds the partitions of a new watch and their positions, in steps that never wait.
 * [docs/internals/protocol/watches.md]
 *
 * OW13 Stored positions that are for other partitions give a gap, in both kinds of watch. But if
 *      they name more partitions than the client's map, the map may be old. So the gap comes only
 *      after every leader has answered, and a further map still lacks those partitions; otherwise
 *      the caller must try again. A token with too few partitions is refused as cut short only if
 *      the partitions accept its positions.
 *
 * Tests. tests/gate/test_positions.py */
#include <string.h>
#include <sys/param.h>

#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_watch.h"
#include "client/lib/watch/kv_watch_internal.h"

/* Nodes that are asked for their map before a partition is said not to exist. */
#define WATCH_MAPS_MAX 3

/* A watch that may open partly waits this long for all partitions, so that healthy ones cause no
 * gap. */
#define WATCH_PARTLY_US 500000

/* No history reaches this index, so it gives a gap wherever it is resumed. JSON holds it
 * exactly. */
#define WATCH_INDEX_FOREIGN ((UINT64_C(1) << 53) - WIRE_WATCH_PLACES)

/* ---- Positions ---- */

/* Return whether these are the positions of a whole watch with more partitions than the map. */
static bool exceeds_map(const kv_client *client, const kv_watch_position *positions, uint32_t count)
{
    bool exceeds = count > client_partitions(client->core);
    for (uint32_t i = 0; i < count && exceeds; i++) {
        exceeds = positions[i].group == i + 1 && positions[i].index != 0;
    }
    return exceeds;
}

/* [OW13] Each stream gets a gap up to the present, which only a leader can tell. */
static void begin_with_gaps(kv_watch *watch)
{
    for (uint32_t i = 0; i < watch->group_count; i++) {
        watch->streams[i].position = WATCH_INDEX_FOREIGN;
        kv_streams_skip(watch->streams, watch->group_count, i, /* first */ 0);
    }
}

static bool takes_positions(kv_watch *watch, const kv_watch_position *positions, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (positions[i].group == 0 || positions[i].group > watch->group_count) {
            kv_set_error(watch->client, "there is no partition %u", positions[i].group);
            return false;
        }
        watch->streams[positions[i].group - 1].position = positions[i].index;
    }
    /* A list of all partitions that once existed is older than the others, so those begin at 0. */
    uint32_t named = 0;
    while (named < count && named < watch->group_count && watch->streams[named].position != 0) {
        named++;
    }
    if (named == count && count >= client_founded(watch->client->core)) {
        watch->group_count = count;
        kv_watch_follow_births(watch);
    }
    return true;
}

static bool has_begun(const kv_watch *watch)
{
    for (uint32_t i = 0; i < watch->group_count; i++) {
        if (watch->streams[i].position == 0) {
            return false;
        }
    }
    return true;
}

static bool names_unknown_partition(const kv_watch *watch)
{
    bool names = false;
    for (uint32_t i = 0; i < watch->opening.count; i++) {
        names = names || watch->positions[i].group > client_partitions(watch->client->core);
    }
    return names;
}

/* ---- Phases ---- */

static void finish(kv_watch *watch, kv_status status)
{
    watch->opening.phase = KV_OPENING_OVER;
    watch->opening.status = status;
    watch->opening.due_us = UINT64_MAX;
    memcpy(watch->opening.error, watch->client->error, sizeof watch->opening.error);
}

static void give_up(kv_watch *watch)
{
    kv_client *client = watch->client;
    const bool has_map = client_partitions(client->core) > 0;
    if (has_map) {
        kv_set_error(client, "not every partition reported its current position");
    } else {
        kv_blame_cluster(client);
    }
    finish(watch,
           !has_map && client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client));
}

static void ask_map(kv_watch *watch, enum kv_opening_phase phase)
{
    struct kv_opening *opening = &watch->opening;
    const bool has_map = client_partitions(watch->client->core) > 0;
    opening->phase = phase;
    opening->welcomes = client_welcomes(watch->client->core);
    opening->maps += has_map;
    opening->due_us = has_map && phase == KV_OPENING_MAP ? kv_discovery_patience(opening->until_us)
                                                         : opening->until_us;
    if (has_map) {
        kv_discovery_ask(watch->client);
    }
}

static bool has_new_map(const kv_watch *watch)
{
    return client_welcomes(watch->client->core) != watch->opening.welcomes;
}

/* A partition that the map lacks would be refused in a position, or be taken for one that is born
 * under the watch and be read from its beginning. So the map must be fresh. */
static void look_at_map(kv_watch *watch)
{
    struct kv_opening *opening = &watch->opening;
    kv_client *client = watch->client;
    if (client_partitions(client->core) == 0 ||
        (!has_new_map(watch) && kv_now_us() < opening->due_us)) {
        return;
    }
    if (names_unknown_partition(watch) && opening->maps < WATCH_MAPS_MAX &&
        kv_now_us() < opening->until_us) {
        ask_map(watch, KV_OPENING_MAP);
        return;
    }
    opening->phase = KV_OPENING_POSITIONS;
    opening->due_us = opening->until_us;
    opening->seems_foreign = exceeds_map(client, watch->positions, opening->count);
    watch->group_count = client_partitions(client->core);
    if (opening->seems_foreign) {
        begin_with_gaps(watch);
    } else if (!takes_positions(watch, watch->positions, opening->count)) {
        finish(watch, KV_INVALID);
    }
}

static void look_at_positions(kv_watch *watch)
{
    if (!has_begun(watch)) {
        kv_watch_advance(watch);
    }
    if (has_begun(watch) && watch->opening.seems_foreign) {
        ask_map(watch, KV_OPENING_FOREIGN);
    } else if (has_begun(watch)) {
        finish(watch, KV_OK);
    }
}

static void confirm_foreign(kv_watch *watch)
{
    const bool is_foreign = exceeds_map(watch->client, watch->positions, watch->opening.count);
    if (!is_foreign) {
        kv_set_error(watch->client, "the cluster map was out of date; try again");
    }
    finish(watch, is_foreign ? KV_OK : KV_UNAVAILABLE);
}

/* One step may pass several phases. */
static bool try_to_open(kv_client *client, struct kv_wait *wait)
{
    kv_watch *watch = wait->context;
    const struct kv_opening *opening = &watch->opening;
    kv_turn(client); /* A map that has waited in the socket is not a fresh one. */
    if (opening->phase == KV_OPENING_NEW) {
        ask_map(watch, KV_OPENING_MAP);
    }
    if (opening->phase == KV_OPENING_MAP) {
        look_at_map(watch);
    }
    if (opening->phase == KV_OPENING_POSITIONS) {
        look_at_positions(watch);
    }
    if (opening->phase == KV_OPENING_FOREIGN && has_new_map(watch)) {
        confirm_foreign(watch);
    }
    if (opening->phase != KV_OPENING_OVER && !kv_may_wait(client, opening->until_us)) {
        give_up(watch);
    }
    kv_watch_plan_step(watch, wait);
    return opening->phase == KV_OPENING_OVER;
}

bool kv_watch_await_open(kv_watch *watch, uint64_t until_us)
{
    if (watch->opening.status != KV_OK && !kv_wait(watch->client, until_us, try_to_open, watch) &&
        kv_is_cut_short(watch->client)) {
        give_up(watch);
    }
    return watch->opening.status == KV_OK;
}

/* ---- Calls ---- */

static kv_status make(kv_client *client, kv_bytes prefix, const kv_watch_position *positions,
                      uint32_t count, uint64_t timeout_ms, kv_watch **ret)
{
    if (!kv_require(client, client->watcher == NULL,
                    "a client has one watch at a time; close that one, or open another client")) {
        return KV_BUSY;
    }
    if (!kv_require_prefix(client, prefix) ||
        !kv_require(client, count == 0 || positions != NULL,
                    "the watch has a count of positions, but they are NULL")) {
        return KV_INVALID;
    }
    if (!kv_require(
            client, client->sealed == NULL,
            "a BFT service supports no watches; poll the keys, or use a service of kind crash")) {
        return KV_REFUSED;
    }
    kv_watch *watch =
        client->spent ? NULL : kv_try_alloc(client, sizeof *watch + count * sizeof *positions);
    if (watch == NULL) {
        return KV_CLOSED;
    }
    watch->listener.hear = kv_watch_hear;
    watch->client = client;
    watch->prefix_size = prefix.size;
    if (prefix.size > 0) {
        memcpy(watch->prefix, prefix.data, prefix.size);
    }
    for (uint32_t i = 0; i < KV_GROUPS_MAX; i++) {
        watch->groups[i] = (struct watch_group){.group = i + 1, .stream = &watch->streams[i]};
    }
    for (uint32_t i = 0; i < count; i++) {
        watch->positions[i] = positions[i];
    }
    watch->opening.count = count;
    watch->opening.status = KV_BUSY;
    watch->opening.until_us = kv_instant_add(kv_now(), timeout_ms * 1000).us;
    client->watcher = &watch->listener;
    kv_begin_call(client);
    *ret = watch;
    return KV_OK;
}

kv_status kv_watch_begin(kv_client *client, kv_bytes prefix, const kv_watch_position *positions,
                         uint32_t count, kv_watch **ret)
{
    *ret = NULL;
    KV_CLAIM(claim, client);
    return claim.is_held ? make(client, prefix, positions, count, client->timeout_ms, ret)
                         : KV_INVALID;
}

kv_status kv_watch_status(const kv_watch *watch)
{
    const struct kv_opening *opening = &watch->opening;
    KV_CLAIM(claim, watch->client);
    if (!claim.is_held) {
        return KV_INVALID;
    }
    if (opening->status != KV_OK) {
        kv_set_error(watch->client, "%s",
                     opening->phase == KV_OPENING_OVER
                         ? opening->error
                         : "the watch is still opening; call kv_watch_next");
    }
    return opening->status;
}

kv_status kv_watch_open(kv_client *client, kv_bytes prefix, const kv_watch_position *positions,
                        uint32_t count, uint64_t timeout_ms, kv_watch **ret)
{
    *ret = NULL;
    KV_CLAIM(claim, client);
    if (!claim.is_held || (client->watcher == NULL && !kv_may_block(client))) {
        return KV_INVALID;
    }
    kv_watch *watch = NULL;
    kv_status status = make(client, prefix, positions, count, timeout_ms, &watch);
    if (status == KV_OK && !kv_watch_await_open(watch, UINT64_MAX)) {
        status = watch->opening.status;
        kv_watch_close(&watch);
    }
    if (status == KV_UNAVAILABLE && timeout_ms == 0) {
        kv_set_error(client, "a timeout of 0 leaves no time to open the watch; give a longer one, "
                             "or use kv_watch_begin");
    }
    *ret = watch;
    return status;
}

static void maybe_finish_partly(kv_watch *watch)
{
    bool has_answer = false;
    for (uint32_t i = 0; i < watch->group_count; i++) {
        has_answer = has_answer || watch->groups[i].confirmed;
    }
    if (watch->opening.phase != KV_OPENING_POSITIONS || !has_answer) {
        return;
    }
    for (uint32_t i = 0; i < watch->group_count; i++) {
        if (!watch->groups[i].confirmed) {
            kv_streams_skip(watch->streams, watch->group_count, i, /* first */ 0);
        }
    }
    finish(watch, KV_OK);
}

kv_status kv_watch_open_partly(kv_client *client, kv_bytes prefix, uint64_t timeout_ms,
                               kv_watch **ret)
{
    *ret = NULL;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client)) {
        return KV_INVALID;
    }
    kv_status status = make(client, prefix, /* positions */ NULL, 0, timeout_ms, ret);
    if (status != KV_OK) {
        return status;
    }
    const uint64_t wait_us = MIN(kv_patience_us(client, WATCH_PARTLY_US), 1000 * timeout_ms / 2);
    while ((*ret)->opening.phase != KV_OPENING_OVER) {
        (void)kv_watch_await_open(*ret, kv_now_us() + wait_us);
        maybe_finish_partly(*ret);
    }
    status = (*ret)->opening.status;
    if (status != KV_OK) {
        kv_watch_close(ret);
    }
    return status;
}
