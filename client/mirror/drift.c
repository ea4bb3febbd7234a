/* SPDX-License-Identifier: Apache-2.0 */
/* drift: records at the target what an operator must know of the source, also after its loss: its
 * users and settings, and the outage that its history covers. It also repeats the source's
 * revocations. [mirror.md]
 *
 * MI10 The target has a *record* of the source's users and settings (settings.h). The mirror
 *      compares them every COMPARE_US, and renews the record in a batch if it has changed. The
 *      position has the time of the last comparison.
 *      - Readers compare the record with the target's present settings, so a difference that has
 *        been mended ends without the source.
 *      - Password hashes have salts, and so cannot be compared. The record follows each user's
 *        generation at both clusters instead. It also notes which revocation at the target only
 *        repeated the source's.
 *      - A failback begins with the new source's record, reversed.
 *      - Nodes let only admins name the record or the position in a write. A record that a range
 *        has deleted counts as a difference.
 * MI12 Except in a restore, the mirror repeats the source's removals and revocations of users at
 *      the target. It does so before each comparison, and every COMPARE_US while it copies or
 *      catches up. It passes on the source's time, so each is repeated once, and later certificates
 *      stay valid. It spares one admin. It checks the freeze before each change, so that a mirror
 *      that wakes after a promotion changes no user.
 * MI13 The record also describes each user of the target. After the mirror's end, a difference
 *      counts only while that user's rights, password or last revocation are as described. So the
 *      cluster's own changes raise no note. `--dismiss` deletes these descriptions.
 *
 * Tests. tests/unit/mirror/test_mirror.c, tests/system/test_mirror.py */
#include <sys/param.h>

#include "client/lib/admin/kv_directory.h"
#include "client/lib/admin/kv_users.h"
#include "client/lib/history/kv_past.h"
#include "client/mirror/mirror_internal.h"
#include "client/mirror/settings.h"
#include "multicast/base/assert.h"
#include "partition/command/frozen.h"

#define COMPARE_US (5 * MIRROR_TICK_US)

/* A comparison that fails has held the batches up for a timeout, so the next one comes later. */
#define COMPARE_AGAIN_US (60 * MIRROR_TICK_US)

/* The record begins with this line, so that it is never empty. */
#define RECORD_HEAD "settings\n"

static void name_record(kv_slice prefix, struct kv_buffer *ret)
{
    kv_buffer_append(ret, WIRE_MIRROR_RECORD_PREFIX, sizeof WIRE_MIRROR_RECORD_PREFIX - 1);
    kv_buffer_append(ret, prefix.data, prefix.size);
}

/* KV_NOT_FOUND: there is none. The caller frees *ret. */
static kv_status get_record(kv_client *target, kv_slice prefix, kv_result **ret)
{
    struct kv_buffer key = {0};
    name_record(prefix, &key);
    const kv_status status = kv_get(target, mirror_bytes(kv_buffer_slice(&key)), ret);
    kv_buffer_close(&key);
    return status;
}

/* One cluster's users and map, and the settings in them. */
struct site {
    struct wire_users users;
    struct wire_directory *map;
    struct mirror_settings settings;
};

static void close_site(struct site *site)
{
    wire_users_close(&site->users);
    kv_free(site->map);
    mirror_settings_close(&site->settings);
}

/* The caller closes *ret in any case. */
static kv_status fetch_site(kv_client *client, kv_slice prefix, struct site *ret)
{
    ret->map = kv_alloc_zero(1, sizeof *ret->map);
    kv_status status = kv_users_fetch(client, &ret->users);
    if (status == KV_OK) {
        status = kv_directory_get(client, ret->map);
    }
    if (status == KV_OK) {
        mirror_settings_collect(&ret->settings, prefix, &ret->users, ret->map);
    }
    return status;
}

/* Each partition has its own limit of bytes, so the busiest one decides. Its rate is the average
 * over the changes that it holds. */
static uint64_t covered_ms(const struct wire_history *limits, const struct wire_past_facts *facts)
{
    const double age_ms = (double)limits->age_ms;
    const double held_ms = (double)(facts->wall_us - MIN(facts->since_us, facts->wall_us)) / 1000;
    if (facts->since_us == UINT64_MAX) {
        return 0;
    }
    if (facts->bytes == 0) {
        return limits->age_ms;
    }
    const double filled_ms =
        MIN(held_ms, age_ms) * (double)limits->bytes_max / (double)facts->bytes;
    return (uint64_t)MIN(age_ms, filled_ms);
}

static kv_status measure_history(struct mirror *mirror)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    kv_client *source = mirror->options.source;
    const struct wire_range range = wire_range_of_prefix(mirror->options.prefix, room);
    struct wire_directory *map = kv_alloc_zero(1, sizeof *map);
    kv_status status = kv_directory_get(source, map);
    const struct wire_history *limits = wire_history_find(&map->wanted.histories, range.from);
    uint64_t least_ms = limits != NULL ? limits->age_ms : 0;
    for (uint32_t i = 1; i <= map->partitions && limits != NULL && status == KV_OK; i++) {
        struct kv_past_answer answer;
        status = kv_history_ask(source, i, range, (struct wire_past_question){0}, &answer);
        kv_result_free(answer.result);
        least_ms = MIN(least_ms, covered_ms(limits, &answer.facts));
    }
    if (status == KV_OK) {
        mirror->position.facts.covers_ms = MAX(least_ms, 1);
    }
    kv_free(map);
    return status;
}

/* The record travels with the position, in the caller's next batch. */
static void store(struct mirror *mirror, const struct mirror_settings *source, kv_slice stored)
{
    struct kv_buffer key = {0}, text = {0};
    name_record(mirror->options.prefix, &key);
    kv_buffer_append(&text, RECORD_HEAD, sizeof RECORD_HEAD - 1);
    mirror_settings_write(source, &text);
    const kv_bytes value = mirror_bytes(kv_buffer_slice(&text));
    if (!kv_slice_equal(kv_buffer_slice(&text), stored) &&
        (mirror->batch.count == 0 || mirror_flush(mirror))) {
        const bool fits = mirror_batch_add(
            &mirror->batch, (struct mirror_write){mirror_bytes(kv_buffer_slice(&key)), &value, 0});
        KV_ASSERT(fits); /* [MR5] the settings fit into one value */
    }
    kv_buffer_close(&key);
    kv_buffer_close(&text);
}

static void tell(struct mirror *mirror, uint32_t differences)
{
    if (differences > mirror->differences) {
        mirror_say(
            mirror, MIRROR_WARNING,
            "the two clusters have different users or settings, which this mirror does not copy; "
            "'kvctl mirror' at the target lists the commands that mend that");
    }
    mirror->differences = differences;
}

/* Before a failback, the source was a standby of the target, and so has a record of both. */
static kv_status fetch_reversed(struct mirror *mirror, struct mirror_settings *ret)
{
    kv_client *source = mirror->options.source;
    kv_result *record = NULL, *stored = NULL;
    struct mirror_position position;
    kv_status status = get_record(source, mirror->options.prefix, &record);
    if (status == KV_OK) {
        status = kv_get(source, mirror_bytes(kv_buffer_slice(&mirror->key)), &stored);
    }
    if (status == KV_OK &&
        mirror_position_read(mirror_slice(kv_result_value(stored, 0)), &position) &&
        position.facts.source_id == mirror->target_id && position.facts.compared_us != 0) {
        mirror_settings_read(ret, mirror_slice(kv_result_value(record, 0)));
        mirror_settings_reverse(ret);
    }
    kv_result_free(record);
    kv_result_free(stored);
    return status == KV_NOT_FOUND ? KV_OK : status;
}

/* Both clusters' settings at about one moment. */
struct sides {
    struct site source, target;
    kv_result *record;
    struct mirror_settings earlier; /* the last comparison's result, or empty */
};

static void close_sides(struct sides *sides)
{
    close_site(&sides->source);
    close_site(&sides->target);
    kv_result_free(sides->record);
    mirror_settings_close(&sides->earlier);
}

/* The caller closes *ret in any case. Here and below, *ret_client is the one that has failed. */
static kv_status fetch_sides(struct mirror *mirror, struct sides *ret, kv_client **ret_client)
{
    const struct mirror_options *options = &mirror->options;
    *ret_client = options->source;
    kv_status status = fetch_site(options->source, options->prefix, &ret->source);
    if (status == KV_OK) {
        *ret_client = options->target;
        status = fetch_site(options->target, options->prefix, &ret->target);
    }
    if (status == KV_OK) {
        status = get_record(options->target, options->prefix, &ret->record);
    }
    /* The record of an earlier copy may be that of another source. */
    const bool is_first = status == KV_NOT_FOUND || mirror->position.facts.compared_us == 0;
    if (status == KV_OK && !is_first) {
        mirror_settings_read(&ret->earlier, mirror_slice(kv_result_value(ret->record, 0)));
    } else if (status == KV_OK || status == KV_NOT_FOUND) {
        *ret_client = options->source;
        status = fetch_reversed(mirror, &ret->earlier);
        mirror_recall_history(mirror, mirror_slice(kv_result_value(ret->record, 0)),
                              &ret->target.map->wanted.histories, &ret->earlier);
    }
    if (status == KV_OK) {
        mirror_settings_follow(&ret->source.settings, &ret->target.settings, &ret->earlier,
                               is_first);
    }
    return status;
}

/* ---- Revoking [MI12] ---- */

/* Return the admin that the mirror never locks out: its own user, if it has one. Otherwise it is
 * the target's first admin that the source has not removed, or else the last. */
static kv_slice spared_admin(const struct mirror *mirror, const struct sides *sides)
{
    kv_slice spared = kv_slice_of_text(kv_certified_user(mirror->options.target));
    const struct wire_user *own = NULL;
    if (spared.size > 0) {
        return spared;
    }
    for (uint32_t i = 1; (own = wire_users_at(&sides->target.users, i)) != NULL; i++) {
        if (own->role != WIRE_USER_ADMIN) {
            continue;
        }
        const struct wire_user *user =
            wire_users_at(&sides->source.users, wire_users_find(&sides->source.users, own->name));
        spared = own->name;
        if (user == NULL || user->role != WIRE_USER_NONE) {
            break;
        }
    }
    return spared;
}

/* No position guards this write, so a mirror that was paused must first look for a promotion. */
static kv_status revoke_user(struct mirror *mirror, const struct wire_user *user)
{
    kv_client *target = mirror->options.target;
    const bool removes = user->role == WIRE_USER_NONE;
    struct mirror_freeze freeze = {0};
    kv_status status = mirror_read_freeze(target, mirror->options.prefix, &freeze);
    if (status != KV_OK || !freeze.is_mirrored) {
        return status;
    }
    mirror->has_changed_users = true;
    status = kv_user_repeat(target, removes ? WIRE_USER_REMOVE : WIRE_USER_ROTATE,
                            (struct wire_user){.name = user->name, .since_us = user->since_us});
    if (status == KV_OK) {
        mirror_say(mirror, MIRROR_NOTE, "%s the user '%.*s', as the source has",
                   removes ? "removed" : "revoked the certificates and password of",
                   (int)user->name.size, (const char *)user->name.data);
    }
    return status == KV_NOT_FOUND ? KV_OK : status;
}

static void warn_of_node(void *context, uint32_t node)
{
    mirror_say(context, MIRROR_WARNING,
               "node %u of the target has not confirmed the change of users; it may enforce the "
               "old rights until it has heard from the others and its disk has room",
               node);
}

static kv_status revoke_users(struct mirror *mirror, kv_client **ret_client)
{
    struct sides sides = {0};
    const struct wire_user *user = NULL;
    KV_ASSERT(mirror->options.revokes && !mirror->options.restores);
    kv_status status = fetch_sides(mirror, &sides, ret_client);
    const kv_slice spared = spared_admin(mirror, &sides);
    for (uint32_t i = 1; status == KV_OK && (user = wire_users_at(&sides.source.users, i)) != NULL;
         i++) {
        if (!kv_slice_equal(user->name, spared) &&
            mirror_settings_must_revoke(&sides.source.settings, &sides.target.settings, user)) {
            *ret_client = mirror->options.target;
            status = revoke_user(mirror, user);
        }
    }
    if (status == KV_OK && mirror->options.restricts) {
        status =
            mirror_update_users(mirror, &sides.source.settings, &sides.earlier, spared, ret_client);
    }
    close_sides(&sides);
    if (status == KV_OK && mirror->has_changed_users) {
        mirror->has_changed_users = false;
        (void)kv_user_await(mirror->options.target, warn_of_node, mirror);
    }
    mirror->revoke_at_us = kv_now_us() + (status == KV_OK ? COMPARE_US : COMPARE_AGAIN_US);
    return status;
}

bool mirror_maybe_revoke(struct mirror *mirror)
{
    kv_client *client = NULL;
    if (!mirror->options.revokes || kv_now_us() < mirror->revoke_at_us) {
        return true;
    }
    if (!mirror_maybe_check_security(mirror)) {
        return false;
    }
    kv_status status = revoke_users(mirror, &client);
    while (mirror->options.once && mirror_retries(mirror, client, status)) {
        status = revoke_users(mirror, &client);
    }
    if (status != KV_OK && mirror->status == KV_OK) {
        mirror_say(mirror, MIRROR_WARNING,
                   "cannot repeat the source's %s, and will try again within a minute: %s",
                   mirror->options.restricts ? "changes of users" : "revocations",
                   kv_client_error(client));
    }
    return mirror->status == KV_OK;
}

/* ---- Comparing ---- */

/* [MI17] The record must describe the target as it is afterwards. */
static kv_status protect(struct mirror *mirror, struct sides *sides, kv_client **ret_client)
{
    bool has_changed = false;
    *ret_client = mirror->options.target;
    const kv_status status =
        mirror_copy_protections(mirror, &sides->source.map->wanted, &sides->target.map->wanted,
                                &sides->earlier, &has_changed);
    if (status != KV_OK || !has_changed) {
        return status;
    }
    struct site target = {0};
    const kv_status fetched = fetch_site(mirror->options.target, mirror->options.prefix, &target);
    close_site(&sides->target);
    sides->target = target;
    return fetched;
}

static kv_status compare(struct mirror *mirror, uint64_t asked_us, kv_client **ret_client,
                         uint64_t *ret_history_id)
{
    const struct mirror_options *options = &mirror->options;
    struct sides sides = {0};
    *ret_client = options->source;
    kv_status status = measure_history(mirror);
    if (status == KV_OK) {
        status = fetch_sides(mirror, &sides, ret_client);
    }
    if (status == KV_OK) {
        status = protect(mirror, &sides, ret_client);
    }
    if (status == KV_OK) {
        struct mirror_settings *source = &sides.source.settings;
        mirror_settings_note_history(source, &sides.target.settings, &sides.earlier,
                                     mirror->history_id, options->prefix);
        tell(mirror, mirror_settings_compare(source, &sides.target.settings, options->prefix,
                                             MIRROR_EVERYTHING, NULL, NULL));
        store(mirror, source, mirror_slice(kv_result_value(sides.record, 0)));
        mirror->position.facts.compared_us = asked_us;
        *ret_history_id = source->history.id;
    }
    close_sides(&sides);
    return status == KV_OK ? mirror_copy_programs(mirror, ret_client) : status;
}

bool mirror_maybe_compare(struct mirror *mirror, uint64_t asked_us)
{
    kv_client *client = NULL;
    uint64_t history_id = mirror->history_id;
    if (mirror->options.restores || kv_now_us() < mirror->compare_at_us) {
        return true;
    }
    mirror->revoke_at_us = 0; /* The comparison must show only what is left to the operator. */
    if (!mirror_maybe_revoke(mirror)) {
        return false;
    }
    /* A switch relies on the last comparison, but a standby must not stop for one. */
    kv_status status = compare(mirror, asked_us, &client, &history_id);
    while (mirror->options.once && mirror_retries(mirror, client, status)) {
        status = compare(mirror, asked_us, &client, &history_id);
    }
    if (status != KV_OK && mirror->status == KV_OK) {
        mirror_say(mirror, MIRROR_WARNING,
                   "cannot copy the source's settings or Lua programs, and will "
                   "try again in a minute: %s",
                   kv_client_error(client));
    }
    mirror->compare_at_us = kv_now_us() + (status == KV_OK ? COMPARE_US : COMPARE_AGAIN_US);
    if (history_id != mirror->history_id) { /* [MI17] The next present has all that came before. */
        mirror->history_id = history_id;
        mirror->compare_at_us = 0;
    }
    return mirror->status == KV_OK;
}

kv_status mirror_differences(kv_client *target, kv_slice prefix, enum mirror_scope scope,
                             mirror_difference_visitor *each, void *context)
{
    struct mirror_settings source = {0};
    struct site own = {0};
    kv_result *record = NULL;
    kv_status status = get_record(target, prefix, &record);
    if (status == KV_NOT_FOUND && scope == MIRROR_LEFTOVERS) {
        return KV_OK;
    }
    if (status == KV_NOT_FOUND) { /* Any writer may delete a range of keys around it. */
        each(context, &(struct mirror_difference){
                          .kind = "record",
                          .name = "''",
                          .why = "the record of the source's users and settings was deleted; run "
                                 "the mirror, or repeat the source's changes from your own notes"});
        return KV_OK;
    }
    if (status == KV_OK) {
        status = fetch_site(target, prefix, &own);
    }
    if (status == KV_OK) {
        mirror_settings_read(&source, mirror_slice(kv_result_value(record, 0)));
        (void)mirror_settings_compare(&source, &own.settings, prefix, scope, each, context);
    }
    kv_result_free(record);
    mirror_settings_close(&source);
    close_site(&own);
    return status;
}

/* The rest of the record stays for a failback. The guard spares that of a new mirror. */
kv_status mirror_dismiss(kv_client *target, kv_slice prefix)
{
    struct mirror_settings settings = {0};
    struct kv_buffer name = {0}, text = {0};
    kv_result *record = NULL;
    kv_status status = get_record(target, prefix, &record);
    if (status == KV_OK) {
        mirror_settings_read(&settings, mirror_slice(kv_result_value(record, 0)));
        mirror_settings_dismiss(&settings);
        name_record(prefix, &name);
        kv_buffer_append(&text, RECORD_HEAD, sizeof RECORD_HEAD - 1);
        mirror_settings_write(&settings, &text);
        const kv_bytes key = mirror_bytes(kv_buffer_slice(&name));
        const kv_step guard = kv_step_of(KV_GUARD_EQ, key, kv_result_value(record, 0));
        const kv_step put = kv_step_of(KV_STEP_PUT, key, mirror_bytes(kv_buffer_slice(&text)));
        status = kv_txn(target, &guard, 1, &put, 1, NULL, 0, NULL);
    }
    kv_result_free(record);
    mirror_settings_close(&settings);
    kv_buffer_close(&name);
    kv_buffer_close(&text);
    return status == KV_NOT_FOUND ? KV_OK : status;
}
