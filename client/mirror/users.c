/* SPDX-License-Identifier: Apache-2.0 */
/* users: gives the target the source's users.
 *
 * MI14 A round first gives the target the source's admins, so that it never lacks one. It then sets
 *      or removes the other users. Only then does it copy passwords, because the target's admins
 *      can read their hashes. A password that differs ends before its user gets other rights, and a
 *      new user gets no rights until the source's revocation holds. The mirror's own user keeps its
 *      rights and certificates. No hash goes to where somebody new can read it. No user goes from
 *      a source without mutual TLS to a target with it. Only `removes_users` takes away what the
 *      source never had: a user, or a password that differs and cannot be copied. Gateways come
 *      after the users that they may serve. Where their role does not exist, they reach no key.
 * MI19 What the source has ended also ends at the target, even where users are not copied. A user
 *      that reaches only the prefix at the target keeps just the rights that it has at both. A
 *      password that the source has replaced is copied if MI14 allows that, and is otherwise
 *      removed.
 *
 * Tests. tests/system/test_mirror.py */
#include <string.h>
#include <sys/param.h>

#include "client/lib/admin/kv_users.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"

/* A user with only this prefix reaches no key that anybody has. */
#define NO_KEYS "\xff\xff(being copied)"

struct round {
    struct mirror *mirror;
    struct wire_users source, target;
    const struct mirror_settings *followed, *earlier;
    kv_slice own;   /* the mirror's user at the target; empty: it has none */
    bool has_ended; /* The target was promoted meanwhile, or the source is not trusted. */
    bool has_begun; /* A change has been tried. */
    kv_status status;
};

static struct wire_user find(const struct wire_users *users, kv_slice name)
{
    const struct wire_user *user = wire_users_at(users, wire_users_find(users, name));
    return user != NULL ? *user : (struct wire_user){.name = name};
}

bool mirror_distrusts_users(const struct mirror *mirror)
{
    return kv_has_identity(mirror->options.target) &&
           mirror_security_of(mirror->options.source) != MIRROR_SECURED;
}

/* The question may wait for a node that is down, so only a round with a change asks it. */
static void begin_changes(struct round *round)
{
    struct mirror *mirror = round->mirror;
    round->has_begun = true;
    round->has_ended = mirror_distrusts_users(mirror);
    if (round->has_ended && !mirror->has_withheld_users) {
        mirror->has_withheld_users = true;
        mirror_say(mirror, MIRROR_NOTE,
                   "only removals of users and their rights are repeated, because the source does "
                   "not require "
                   "mutual TLS, so anybody can add an admin there");
    } else if (!round->has_ended && !mirror->has_copied_users) {
        mirror->has_copied_users = true;
        mirror_say(mirror, MIRROR_NOTE,
                   "the target gets the source's users, rights and passwords; to set others there, "
                   "run the mirror with --no-copy-users");
    }
}

/* No position guards this write, so a mirror that was paused must first look for a promotion.
 * `done` may be NULL. */
static void change(struct round *round, enum wire_user_change kind, struct wire_user user,
                   const char *done)
{
    kv_client *target = round->mirror->options.target;
    struct mirror_freeze freeze = {0};
    if (round->status == KV_OK && !round->has_begun) {
        begin_changes(round);
    }
    if (round->status != KV_OK || round->has_ended) {
        return;
    }
    round->status = mirror_read_freeze(target, round->mirror->options.prefix, &freeze);
    round->has_ended = !freeze.is_mirrored;
    if (round->status != KV_OK || round->has_ended) {
        return;
    }
    round->mirror->has_changed_users = true;
    round->status = kv_user_repeat(target, kind, user);
    if (round->status == KV_OK && done != NULL) {
        mirror_say(round->mirror, MIRROR_NOTE, "%s the user '%.*s'", done, (int)user.name.size,
                   (const char *)user.name.data);
    }
}

struct wire_user mirror_user_without_keys(kv_slice name)
{
    return (struct wire_user){name, WIRE_USER_READER, .prefix_count = 1,
                              .prefixes = {kv_slice_of_text(NO_KEYS)}};
}

/* Only a user that exists can be revoked. */
static void add_without_keys(struct round *round, kv_slice name)
{
    change(round, WIRE_USER_SET, mirror_user_without_keys(name), /* done */ NULL);
}

static void copy_rights(struct round *round, struct wire_user user)
{
    const struct wire_user own = find(&round->target, user.name);
    const struct wire_user revoked = {.name = user.name, .since_us = user.since_us};
    if (wire_user_has_same_rights(&own, &user) || kv_slice_equal(user.name, round->own)) {
        return;
    }
    if (own.role == WIRE_USER_NONE && own.since_us < user.since_us) {
        add_without_keys(round, user.name);
        change(round, WIRE_USER_ROTATE, revoked, /* done */ NULL);
    } else if (own.hash.size > 0 && !kv_slice_equal(own.hash, user.hash)) {
        change(round, WIRE_USER_ROTATE, (struct wire_user){.name = user.name},
               "removed the differing password of");
    }
    user.hash = (kv_slice){0};
    change(round, WIRE_USER_SET, user,
           own.role == WIRE_USER_NONE ? "added" : "copied the rights of");
}

/* Go on after a user whose rights do not fit. A demoted admin must not stay one meanwhile. */
static void pass_over(struct round *round, kv_slice name)
{
    round->status = KV_OK;
    if (find(&round->target, name).role == WIRE_USER_ADMIN) {
        add_without_keys(round, name);
    }
    round->status = round->status == KV_TOO_LARGE ? KV_OK : round->status;
}

enum turn { TURN_ADMINS, TURN_OTHERS, TURN_GATEWAYS, TURNS };

static enum turn turn_of(const struct wire_user *user)
{
    return user->role == WIRE_USER_ADMIN ? TURN_ADMINS
           : user->is_gateway            ? TURN_GATEWAYS
                                         : TURN_OTHERS;
}

/* A user that does not fit into the target's table must not delay removals and passwords, so only
 * the last pass of a round `insists`. */
static void copy_all_rights(struct round *round, bool insists)
{
    const struct wire_user *user = NULL;
    for (enum turn turn = 0; turn < TURNS; turn++) {
        for (uint32_t i = 1; (user = wire_users_at(&round->source, i)) != NULL; i++) {
            if (user->role == WIRE_USER_NONE || turn_of(user) != turn || round->status != KV_OK) {
                continue;
            }
            copy_rights(round, *user);
            if (round->status == KV_TOO_LARGE && !insists) {
                pass_over(round, user->name);
            }
        }
    }
}

/* The target may never have had the user, and yet trust its certificates. */
static void copy_removals(struct round *round)
{
    const struct wire_user *user = NULL;
    for (uint32_t i = 1; (user = wire_users_at(&round->source, i)) != NULL; i++) {
        const struct wire_user own = find(&round->target, user->name);
        if (user->role == WIRE_USER_NONE && own.role == WIRE_USER_NONE &&
            own.since_us < user->since_us) {
            add_without_keys(round, user->name);
            change(round, WIRE_USER_REMOVE,
                   (struct wire_user){.name = user->name, .since_us = user->since_us}, "removed");
        }
    }
}

static void remove_others(struct round *round)
{
    const struct wire_user *own = NULL;
    for (uint32_t i = 1; (own = wire_users_at(&round->target, i)) != NULL; i++) {
        const struct wire_user user = find(&round->source, own->name);
        const bool is_removed = own->since_us < user.since_us;
        if (own->role != WIRE_USER_NONE && !kv_slice_equal(own->name, round->own) &&
            user.role == WIRE_USER_NONE && (is_removed || round->mirror->options.removes_users)) {
            change(round, WIRE_USER_REMOVE,
                   (struct wire_user){.name = own->name,
                                      .since_us = is_removed ? user.since_us : kv_unix_us()},
                   "removed");
        }
    }
}

/* Return who could read the source's hashes at the target but not at the source, or NULL. */
static const char *find_reader_of_hashes(const struct round *round)
{
    const struct mirror_options *options = &round->mirror->options;
    const enum wire_user_role role = find(&round->source, round->own).role;
    if (!kv_has_identity(options->source)) {
        return NULL;
    }
    if (mirror_security_of(options->target) != MIRROR_SECURED) {
        return "anybody, because it does not require mutual TLS";
    }
    const struct wire_user *user = NULL;
    for (uint32_t i = 1; (user = wire_users_at(&round->target, i)) != NULL; i++) {
        if (user->role == WIRE_USER_ADMIN && !kv_slice_equal(user->name, round->own) &&
            find(&round->source, user->name).role != WIRE_USER_ADMIN) {
            return find(&round->source, user->name).role == WIRE_USER_NONE
                       ? "an admin that only the target has; --copy-users removes such users"
                       : "an admin whose lower rights do not fit into the table of users";
        }
    }
    return round->own.size > 0 && role != WIRE_USER_NONE && role != WIRE_USER_ADMIN
               ? "the mirror's own user, who is no admin at the source"
               : NULL;
}

static void copy_passwords(struct round *round)
{
    const struct wire_user *user = NULL;
    const char *reader = NULL;
    bool has_looked = false;
    for (uint32_t i = 1; (user = wire_users_at(&round->source, i)) != NULL; i++) {
        const struct wire_user own = find(&round->target, user->name);
        if (user->role == WIRE_USER_NONE || !wire_user_has_same_rights(&own, user) ||
            kv_slice_equal(own.hash, user->hash)) {
            continue;
        }
        reader = has_looked ? reader : find_reader_of_hashes(round);
        has_looked = true;
        if (reader != NULL && !round->mirror->has_withheld_passwords) {
            round->mirror->has_withheld_passwords = true;
            mirror_say(
                round->mirror, MIRROR_WARNING,
                "passwords are not copied, because their hashes could be read at the target by %s",
                reader);
        }
        if (reader == NULL) {
            change(round, WIRE_USER_ROTATE, (struct wire_user){user->name, .hash = user->hash},
                   "copied the password of");
        } else if (round->mirror->options.removes_users
                       ? own.hash.size > 0
                       : mirror_settings_has_replaced(round->followed, &own)) {
            change(round, WIRE_USER_ROTATE, (struct wire_user){.name = user->name},
                   "removed the differing password of");
        }
    }
}

static void fetch_target(struct round *round)
{
    if (round->status == KV_OK) {
        wire_users_close(&round->target);
        round->status = kv_users_fetch(round->mirror->options.target, &round->target);
    }
}

/* A target at a lower feature level must still get the users' other changes. */
static void fit_to_target(struct round *round)
{
    const kv_client *target = round->mirror->options.target;
    for (uint32_t i = 0; i < round->source.count; i++) {
        struct wire_user *user = &round->source.at[i];
        if (user->is_gateway && !kv_knows_gateways(target)) {
            const uint64_t since_us = user->since_us;
            *user = mirror_user_without_keys(user->name);
            user->since_us = since_us;
        }
    }
}

static void copy_users(struct round *round)
{
    KV_ASSERT(round->mirror->options.prefix.size == 0);
    copy_all_rights(round, /* insists */ false);
    remove_others(round);
    fetch_target(round);
    copy_all_rights(round, /* insists */ false); /* The removals may have made room. */
    fetch_target(round);
    copy_passwords(round);
    copy_removals(round);
    copy_all_rights(round, /* insists */ true);
}

/* ---- Restricting [MI19] ---- */

enum mirror_reach mirror_reach_of(const struct wire_user *user, kv_slice prefix)
{
    uint32_t meeting = 0, within = 0;
    if (user->prefix_count == 0) {
        return prefix.size == 0 ? MIRROR_REACHES_ONLY : MIRROR_REACHES_MORE;
    }
    for (uint32_t i = 0; i < user->prefix_count; i++) {
        meeting += mirror_prefixes_meet(user->prefixes[i], prefix);
        within += wire_prefixes_reach(&prefix, 1, user->prefixes[i]);
    }
    if (meeting == 0) {
        return MIRROR_REACHES_NOTHING;
    }
    return within == user->prefix_count ? MIRROR_REACHES_ONLY : MIRROR_REACHES_MORE;
}

static_assert(WIRE_USER_GRANTS_MAX == WIRE_USER_PREFIXES_MAX, "one kind of list serves for both");

/* A user's prefixes, grants to call, or prefixes to borrow. */
struct list {
    uint32_t count;
    const kv_slice *of;
};

static bool has_prefix(struct list list, kv_slice key)
{
    return list.count > 0 && wire_prefixes_reach(list.of, list.count, key);
}

static bool has_grant(struct list list, kv_slice name)
{
    struct wire_grants grants = {.call_count = list.count};
    memcpy(grants.calls, list.of, list.count * sizeof *list.of);
    return wire_grants_cover(&grants, name);
}

/* Put what both lists cover into `ret`, and return its number. If `other` covers all of `own`, the
 * result is `own`. */
static uint32_t intersect(struct list own, struct list other, bool (*has)(struct list, kv_slice),
                          kv_slice ret[WIRE_USER_PREFIXES_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < own.count; i++) {
        if (has(other, own.of[i])) {
            ret[count++] = own.of[i];
        }
    }
    for (uint32_t i = 0; i < other.count && count < WIRE_USER_PREFIXES_MAX; i++) {
        if (has(own, other.of[i]) && !has((struct list){count, ret}, other.of[i])) {
            ret[count++] = other.of[i];
        }
    }
    return count;
}

/* A gateway shares rights only with an admin, and with another gateway. */
static struct wire_user common_with_gateway(const struct wire_user *own,
                                            const struct wire_user *user)
{
    struct wire_user common = own->is_gateway ? *own : *user;
    if (own->is_gateway != user->is_gateway) {
        const bool is_within = own->role == WIRE_USER_ADMIN || user->role == WIRE_USER_ADMIN;
        common.role = is_within ? common.role : WIRE_USER_NONE;
    } else if (!kv_slice_equal(own->anonymous, user->anonymous)) {
        common.anonymous = (kv_slice){0};
    }
    return common;
}

/* Return the rights that both users have. The role is NONE if they share no key. */
static struct wire_user common_rights(const struct wire_user *own, const struct wire_user *user)
{
    if (own->is_gateway || user->is_gateway) {
        return common_with_gateway(own, user);
    }
    const struct wire_grants *a = &own->grants, *b = &user->grants;
    struct wire_user common = own->prefix_count > 0 ? *own : *user;
    struct wire_grants *grants = &common.grants;
    common.hash = (kv_slice){0};
    common.role = MIN(own->role, user->role);
    if (own->prefix_count > 0 && user->prefix_count > 0) {
        common.prefix_count = intersect((struct list){own->prefix_count, own->prefixes},
                                        (struct list){user->prefix_count, user->prefixes},
                                        has_prefix, common.prefixes);
        common.role = common.prefix_count > 0 ? common.role : WIRE_USER_NONE;
    }
    *grants = *a;
    if (user->role != WIRE_USER_ADMIN) { /* An admin may call everything. */
        grants->call_count =
            intersect((struct list){a->call_count, a->calls},
                      (struct list){b->call_count, b->calls}, has_grant, grants->calls);
        grants->borrow_count =
            intersect((struct list){grants->call_count > 0 ? a->borrow_count : 0, a->borrows},
                      (struct list){b->borrow_count, b->borrows}, has_prefix, grants->borrows);
    }
    return common;
}

static void restrict_user(struct round *round, const struct wire_user *own,
                          const struct wire_user *user, bool is_spared)
{
    const struct wire_user common = is_spared ? *own : common_rights(own, user);
    if (common.role == WIRE_USER_NONE) {
        change(round, WIRE_USER_REMOVE, (struct wire_user){.name = own->name}, "removed");
        return;
    }
    if (!wire_user_has_same_rights(own, &common)) {
        change(round, WIRE_USER_SET, common, "reduced the rights of");
    }
    if (common.is_gateway || !mirror_settings_has_replaced(round->followed, own) ||
        kv_slice_equal(own->hash, user->hash)) {
        return;
    }
    if (user->hash.size > 0 && !mirror_distrusts_users(round->mirror) &&
        find_reader_of_hashes(round) == NULL) {
        change(round, WIRE_USER_ROTATE, (struct wire_user){own->name, .hash = user->hash},
               "copied the password of");
    } else {
        change(round, WIRE_USER_ROTATE, (struct wire_user){.name = own->name},
               "removed the replaced password of");
    }
}

/* This grants nothing, so it needs no trust in the source. */
static void restrict_users(struct round *round, kv_slice spared)
{
    const kv_slice prefix = round->mirror->options.prefix;
    const struct wire_user *own = NULL;
    round->has_begun = true;
    round->has_ended = false;
    for (uint32_t i = 1; (own = wire_users_at(&round->target, i)) != NULL; i++) {
        const struct wire_user user = find(&round->source, own->name);
        /* Otherwise the source's user of that name is another tenant's. */
        const bool is_same = mirror_reach_of(&user, prefix) != MIRROR_REACHES_NOTHING ||
                             mirror_settings_has_user(round->earlier, own->name);
        if (own->role != WIRE_USER_NONE && user.role != WIRE_USER_NONE && is_same &&
            mirror_reach_of(own, prefix) == MIRROR_REACHES_ONLY) {
            restrict_user(round, own, &user, kv_slice_equal(own->name, spared));
        }
    }
}

kv_status mirror_update_users(struct mirror *mirror, const struct mirror_settings *followed,
                              const struct mirror_settings *earlier, kv_slice spared,
                              kv_client **ret_client)
{
    struct round round = {mirror, .followed = followed, .earlier = earlier,
                          .own = kv_slice_of_text(kv_certified_user(mirror->options.target))};
    KV_ASSERT(mirror->options.restricts);
    *ret_client = mirror->options.source;
    round.status = kv_users_fetch(mirror->options.source, &round.source);
    if (round.status == KV_OK) {
        *ret_client = mirror->options.target;
    }
    fetch_target(&round);
    fit_to_target(&round);
    if (mirror->options.copies_users) {
        copy_users(&round);
    }
    if (!mirror->options.copies_users || round.has_ended) {
        restrict_users(&round, spared);
    }
    wire_users_close(&round.source);
    wire_users_close(&round.target);
    return round.status;
}
