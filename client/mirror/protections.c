/* SPDX-License-Identifier: Apache-2.0 */
/* protections: keeps the target as well protected as the source, apart from users and receipts.
 * docs/operations/mirror-safety.md has the whole list.
 *
 * MI16 Keys that need a certificate at the source do not go to a target that serves clients without
 *      one, unless `allows_open`. The mirror asks before its first change, and again while it runs.
 * MI17 Each comparison repeats the source's freezes and erasures at the target.
 *      - A freeze within the prefix is copied. It is ended or eased only if the last record has it
 *        as the source's, so the target's own freezes stay.
 *      - When the source's history has another id than the recorded one, the target discards its
 *        histories within the prefix. The id counts only if it was read before the mirror asked for
 *        the source's present. Otherwise a later delete could record the erased value again.
 *      - A first copy trusts the recorded id only if it is of this source or its predecessor. It
 *        also finds a discarded history that a restore has brought to the target. Any other target
 *        keeps its histories, which can undo a copy from the wrong source.
 *      - A history of a shorter prefix has other tenants' changes, and so is only a difference.
 *
 * Tests. tests/system/test_mirror.py */
#include <string.h>

#include "client/lib/admin/kv_inspect.h"
#include "client/lib/admin/kv_users.h"
#include "client/lib/history/kv_history_id.h"
#include "client/mirror/mirror_internal.h"
#include "client/mirror/settings.h"
#include "multicast/base/assert.h"
#include "multicast/base/note.h"

/* Nodes have this long to say whether they require mutual TLS. */
#define STATUS_MS 2000

/* That question waits for a node that is down, so a running mirror rarely asks a target with
 * TLS. */
#define SECURITY_CHECK_US (60 * MIRROR_TICK_US)

/* ---- Mutual TLS [MI16] ---- */

enum mirror_security mirror_security_of(kv_client *client)
{
    kv_cluster_status *status = NULL;
    uint32_t secured = 0, open = 0;
    if (!kv_has_identity(client)) {
        return MIRROR_OPEN;
    }
    if (kv_cluster_status_patiently(client, /* all */ 0, STATUS_MS, &status) != KV_OK) {
        return MIRROR_SECURITY_UNKNOWN;
    }
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const bool is_secured =
            strcmp(kv_cluster_status_node_note(status, i, NOTE_SECURITY), "keys") == 0;
        secured += is_secured;
        open += !is_secured && kv_cluster_status_node(status, i).reachable;
    }
    kv_cluster_status_free(status);
    return open > 0 ? MIRROR_OPEN : secured > 0 ? MIRROR_SECURED : MIRROR_SECURITY_UNKNOWN;
}

/* Fail if the copy would be exposed. Return false if the nodes have not said whether it would. */
static bool judge_security(struct mirror *mirror)
{
    const struct mirror_options *options = &mirror->options;
    KV_ASSERT(options->source != NULL && options->target != NULL);
    if (options->allows_open || !kv_has_identity(options->source)) {
        return true;
    }
    const enum mirror_security target = mirror_security_of(options->target);
    mirror->secure_until_us = target == MIRROR_SECURED ? kv_now_us() + SECURITY_CHECK_US : 0;
    if (target == MIRROR_SECURED) {
        return true;
    }
    const enum mirror_security source = mirror_security_of(options->source);
    if (source == MIRROR_SECURED && target == MIRROR_OPEN) {
        (void)mirror_fail(mirror, KV_REFUSED,
                          "the source requires mutual TLS, but the target does not, so anybody "
                          "could read the copy there; secure the target, as 'kvctl cluster secure' "
                          "does for a local one, or accept that with --no-secure");
        return true;
    }
    return source == MIRROR_OPEN;
}

bool mirror_check_security(struct mirror *mirror)
{
    while (!judge_security(mirror)) {
        if (!mirror_wait(mirror, "the nodes to say whether they require mutual TLS") ||
            !mirror_pause(mirror, mirror->options.target)) {
            return false;
        }
    }
    mirror_end_wait(mirror);
    return mirror->status == KV_OK;
}

bool mirror_maybe_check_security(struct mirror *mirror)
{
    if (kv_now_us() >= mirror->secure_until_us) {
        (void)judge_security(mirror);
    }
    return mirror->status == KV_OK;
}

/* ---- Freezes and erasures [MI17] ---- */

struct round {
    struct mirror *mirror;
    const struct mirror_settings *earlier;
    kv_status status;
    bool has_changed;
};

/* No position guards these writes, so a mirror that was paused must first look for a promotion. */
static bool may_change(struct round *round)
{
    const struct mirror_options *options = &round->mirror->options;
    struct mirror_freeze freeze = {0};
    if (round->status != KV_OK || round->mirror->status != KV_OK) {
        return false;
    }
    round->status = mirror_read_freeze(options->target, options->prefix, &freeze);
    return round->status == KV_OK && freeze.is_mirrored;
}

static void tell(struct round *round, const char *done, kv_slice prefix)
{
    struct kv_buffer word = {0};
    if (round->status != KV_OK) {
        return;
    }
    mirror_append_word(&word, prefix);
    mirror_say(round->mirror, MIRROR_NOTE, "%s %.*s, as the source has", done, (int)word.size,
               (const char *)word.data);
    kv_buffer_close(&word);
    round->has_changed = true;
}

static void set_freeze(struct round *round, kv_slice prefix, enum wire_freeze_kind kind)
{
    KV_ASSERT(kind != WIRE_FREEZE_BUT_MIRROR); /* That kind would make the prefix a mirror's. */
    if (may_change(round)) {
        const kv_status status =
            kv_freeze(round->mirror->options.target, mirror_bytes(prefix), (kv_freeze_kind)kind);
        round->status = status == KV_NOT_FOUND ? KV_OK : status;
        tell(round, kind == WIRE_FREEZE_NONE ? "thawed" : "froze", prefix);
    }
}

static enum wire_freeze_kind kind_in(const struct wire_freezes *all, kv_slice prefix)
{
    const struct wire_freeze *freeze = wire_freezes_find(all, prefix);
    return freeze != NULL && freeze->size == prefix.size ? (enum wire_freeze_kind)freeze->kind
                                                         : WIRE_FREEZE_NONE;
}

/* Thaws come first, because they make room in the list. */
static void copy_freezes(struct round *round, const struct wire_freezes *source,
                         const struct wire_freezes *target)
{
    for (const struct wire_freeze *own = target->of; own < target->of + target->count; own++) {
        const kv_slice prefix = wire_freeze_prefix(own);
        if (kind_in(source, prefix) == WIRE_FREEZE_NONE &&
            mirror_settings_freeze_of(round->earlier, prefix) == own->kind) {
            set_freeze(round, prefix, WIRE_FREEZE_NONE);
        }
    }
    for (const struct wire_freeze *at = source->of; at < source->of + source->count; at++) {
        const kv_slice prefix = wire_freeze_prefix(at);
        const enum wire_freeze_kind own = kind_in(target, prefix);
        const bool is_stricter =
            own == WIRE_FREEZE_ALL && mirror_settings_freeze_of(round->earlier, prefix) != own;
        if (mirror_copies_freeze(round->mirror->options.prefix, at) && own != at->kind &&
            !is_stricter) {
            set_freeze(round, prefix, (enum wire_freeze_kind)at->kind);
        }
    }
}

/* Return the id of a history that the target has from a backup of the source, and that the source
 * has discarded since; or 0. One that began at the target is its own, even if the source is a
 * restored copy of it. */
static uint64_t find_inherited(const struct mirror *mirror, const struct wire_histories *all)
{
    for (const struct wire_history *own = all->of; own < all->of + all->count; own++) {
        if (mirror_prefixes_meet(wire_kept_slice(&own->prefix), mirror->options.prefix) &&
            kv_history_mark(own->id) != kv_history_mark_of_cluster(mirror->target_id) &&
            kv_history_is_discarded(own->id, mirror->history_id, mirror->source_id)) {
            return own->id;
        }
    }
    return 0;
}

void mirror_recall_history(const struct mirror *mirror, kv_slice record,
                           const struct wire_histories *target, struct mirror_settings *earlier)
{
    struct mirror_settings stored = {0};
    KV_ASSERT(mirror->source_id != mirror->target_id);
    mirror_settings_read(&stored, record);
    const uint64_t id = mirror_settings_history_id(&stored);
    mirror_settings_close(&stored);
    /* The record of an ended copy may have come with a backup of this source, and predate it. */
    const bool is_of_predecessor =
        !mirror->had_ended && kv_history_mark(id) != 0 &&
        (id == mirror->history_id ||
         kv_history_is_discarded(id, mirror->history_id, mirror->source_id));
    const bool is_related = (mirror->had_same_source && id != 0) || is_of_predecessor;
    mirror_settings_recall_history(earlier, is_related ? id : find_inherited(mirror, target));
}

static void forget_histories(struct round *round, const struct wire_histories *all)
{
    struct mirror *mirror = round->mirror;
    for (const struct wire_history *own = all->of; own < all->of + all->count; own++) {
        const kv_slice prefix = wire_kept_slice(&own->prefix);
        if (prefix.size < mirror->options.prefix.size ||
            !mirror_prefixes_meet(prefix, mirror->options.prefix)) {
            continue;
        }
        /* The batch may have the delete of the erased value. */
        if (round->status == KV_OK && (mirror->batch.count == 0 || mirror_flush(mirror)) &&
            may_change(round)) {
            KV_ASSERT(mirror->batch.count == 0 && mirror->history_id != 0);
            const kv_status status =
                kv_history_keep(mirror->options.target, mirror_bytes(prefix), /* age_ms */ 0,
                                /* bytes_max */ 0, KV_HISTORY_FORGET);
            round->status = status == KV_NOT_FOUND ? KV_OK : status;
            tell(round, "discarded the history of", prefix);
        }
    }
}

kv_status mirror_copy_protections(struct mirror *mirror, const struct wire_wanted *source,
                                  const struct wire_wanted *target,
                                  const struct mirror_settings *earlier, bool *ret_has_changed)
{
    struct round round = {mirror, .earlier = earlier};
    KV_ASSERT(!mirror->options.restores); /* The live cluster's settings are the newer ones. */
    if (mirror_settings_must_forget(earlier, mirror->history_id)) {
        forget_histories(&round, &target->histories);
    }
    copy_freezes(&round, &source->freezes, &target->freezes);
    *ret_has_changed = round.has_changed;
    return round.status != KV_OK ? round.status : mirror->status;
}
