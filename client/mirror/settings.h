/* SPDX-License-Identifier: Apache-2.0 */
/* settings: the users and settings of a cluster, and how two clusters differ in them.
 * [mirror.md, MI10]
 *
 * The target stores the source's settings, one line each, with tabs between these fields:
 *
 *   KIND NAME STATE NUMBER SEEN NEEDED
 *
 * Names and states are printable ASCII, and are quoted for a shell. This is stored data, so later
 * versions must read this form, and a reader skips the kinds that it does not know.
 *
 * Invariants.
 *   MR4  The rows ascend strictly by kind and name.
 *   MR5  What is written has nothing that is derived from a password, and fits into one value.
 *
 * Pure. Zero is an empty table; a table owns its rows until it is closed.
 *
 * Tests. tests/system/test_mirror.py. settings.c enforces the invariants when it writes. */
#ifndef CLIENT_MIRROR_SETTINGS_H
#define CLIENT_MIRROR_SETTINGS_H

#include "client/mirror/mirror.h"
#include "multicast/wire/directory.h"
#include "multicast/wire/users.h"

struct mirror_settings {
    struct kv_buffer rows;
    kv_group_set serving;        /* the partitions that can take a tag; never written */
    struct wire_history history; /* the one that covers the prefix, or zero; never written */
};

/* Append the bytes as one quoted word, in which bash expands nothing. */
void mirror_append_word(struct kv_buffer *ret, kv_slice word);

/* [MI17] Return whether the mirror of this prefix copies a freeze of the source. */
bool mirror_copies_freeze(kv_slice prefix, const struct wire_freeze *freeze);

void mirror_settings_close(struct mirror_settings *settings);

/* Add what concerns the keys of this prefix to an empty table. */
void mirror_settings_collect(struct mirror_settings *settings, kv_slice prefix,
                             const struct wire_users *users, const struct wire_directory *map);

/* Note in `source` which passwords and revocations the target still has to repeat. Hashes have
 * salts, so this goes by the changes at both clusters since `earlier`, which is the last result.
 * For a first comparison, `earlier` is empty or reversed. */
void mirror_settings_follow(struct mirror_settings *source, const struct mirror_settings *target,
                            const struct mirror_settings *earlier, bool is_first);

/* Turn a result of the other direction into an `earlier` with what the clusters agreed on. */
void mirror_settings_reverse(struct mirror_settings *settings);

/* [MI12] Return whether the target has yet to repeat the removal or revocation of this user of the
 * source, and can do so without touching other prefixes. `source` has been followed. */
bool mirror_settings_must_revoke(const struct mirror_settings *source,
                                 const struct mirror_settings *target,
                                 const struct wire_user *user);

/* [MI19] Return whether the source has replaced the password that the target's user has. `source`
 * has been followed. */
bool mirror_settings_has_replaced(const struct mirror_settings *source,
                                  const struct wire_user *own);

/* Return whether the table has a user of that name with rights within the prefix. */
bool mirror_settings_has_user(const struct mirror_settings *settings, kv_slice name);

/* [MI17] Return how the table has frozen exactly this prefix. */
enum wire_freeze_kind mirror_settings_freeze_of(const struct mirror_settings *settings,
                                                kv_slice prefix);

/* [MI17] Return whether the source, whose history has this id, has discarded one since
 * `earlier`. The second function notes in `source` that the target has followed, as far as a mirror
 * of this prefix can do that. */
bool mirror_settings_must_forget(const struct mirror_settings *earlier, uint64_t id);
void mirror_settings_note_history(struct mirror_settings *source,
                                  const struct mirror_settings *target,
                                  const struct mirror_settings *earlier, uint64_t id,
                                  kv_slice prefix);

/* [MI17] Return the id of the source's history that a record has, or 0. */
uint64_t mirror_settings_history_id(const struct mirror_settings *record);

/* [MI17] Give that id to the `earlier` of a first comparison, unless it knows better. */
void mirror_settings_recall_history(struct mirror_settings *earlier, uint64_t id);

/* [MI13] Make a table that was read give no more MIRROR_LEFTOVERS. */
void mirror_settings_dismiss(struct mirror_settings *settings);

void mirror_settings_write(const struct mirror_settings *settings, struct kv_buffer *ret);

/* Add the lines to an empty table. Malformed ones are skipped. */
void mirror_settings_read(struct mirror_settings *settings, kv_slice text);

/* Call `each`, unless it is NULL, in the order in which the commands must run. Return the number of
 * differences. */
uint32_t mirror_settings_compare(const struct mirror_settings *source,
                                 const struct mirror_settings *target, kv_slice prefix,
                                 enum mirror_scope scope, mirror_difference_visitor *each,
                                 void *context);

#endif
