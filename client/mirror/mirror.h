/* SPDX-License-Identifier: Apache-2.0 */
/* mirror: copies a prefix from one cluster's history to another cluster, and promotes that copy.
 * docs/internals/protocol/mirror.md has the idea, and leads to the rules MI1 to MI19.
 *
 * The target's prefix is frozen for all other writers. A reserved key there, the *position*, says
 * how far the copy is. Each batch is one transaction that guards and replaces the position.
 *
 * Invariants.
 *   MR1  While the position says MIRROR_WHOLE, the copy is a state that a serial execution of the
 *        source's transactions reaches. A restore leaves out the target's leased keys.
 *   MR2  A batch takes effect at most once, and never after another mirror's batch or a promotion.
 *   MR3  Without `again`, a mirror never writes to a copy that was promoted or thawed.
 *
 * Threads. One thread uses a mirror and its clients. All functions block.
 * Ownership. The options' clients and bytes are borrowed until mirror_destroy.
 * Errors. After any status but KV_OK, mirror_error says why, and only mirror_destroy may follow.
 *   KV_MISMATCH          the target is in the wrong state, or another mirror writes to it
 *   KV_SNAPSHOT_TOO_OLD  the source's history lacks changes that the copy needs
 *   KV_REFUSED           no admin, no history for a first copy, or a target without mutual TLS
 *   KV_INVALID           source and target are the same cluster, or the prefix is reserved
 * The other statuses are those of the clients.
 *
 * Tests. tests/unit/mirror/test_mirror.c, tests/system/test_mirror.py,
 * tests/packages/test_live_mirror.py. batch.c and follow.c enforce the invariants at each batch. */
#ifndef CLIENT_MIRROR_MIRROR_H
#define CLIENT_MIRROR_MIRROR_H

#include "client/lib/kv.h"
#include "multicast/base/bytes.h"

/* A longer name of a source is cut. */
#define MIRROR_SOURCE_BYTES 256

enum mirror_state {
    MIRROR_COPYING,  /* The first copy has not read all keys yet. */
    MIRROR_PARTIAL,  /* The copy has a part of some transactions. */
    MIRROR_WHOLE,    /* [MR1] The copy is a state of the source. */
    MIRROR_PROMOTED, /* This state and the next are final. */
    MIRROR_THAWED    /* An operator has ended the freeze, and so accepted the copy as it was. */
};

const char *mirror_state_name(enum mirror_state state);

static inline bool mirror_has_ended(enum mirror_state state)
{
    return state == MIRROR_PROMOTED || state == MIRROR_THAWED;
}

struct mirror_facts {
    enum mirror_state state;
    uint64_t source_id;
    char source[MIRROR_SOURCE_BYTES];
    /* The copy has every write that was acknowledged before this Unix time, by the clock of the
     * mirror's machine. It is 0 until the copy has been whole. */
    uint64_t complete_us;
    /* As of this Unix time, the target has a record of the source's users and settings. 0: none */
    uint64_t compared_us;
    uint64_t covers_ms; /* the outage that the source's history covered then, roughly; 0: unknown */
    bool restores;      /* The copy is a restore. [MI11] */
    kv_freeze_kind earlier_freeze; /* The promotion of a restore brings this back. */
};

/* These count the keys of a comparison so far. */
struct mirror_counts {
    uint64_t read;     /* at the source */
    uint64_t expected; /* an estimate of the final `read`; 0: unknown */
    uint64_t added, replaced, deleted;
    uint64_t leased; /* keys of the target with a lease; a restore skips them */
};

enum mirror_tone { MIRROR_NOTE, MIRROR_WARNING };

/* Listing and promoting need only `target`, `prefix` and `timeout_ms`. */
struct mirror_options {
    kv_client *source, *target; /* admins' clients, without a watch */
    const char *source_name;    /* as the operator gave it */
    kv_slice prefix;
    bool once;      /* Return when the copy has caught up. */
    bool again;     /* Begin with a first copy, whatever the position says. */
    bool restores;  /* Keep the target's leased keys and freeze. This needs `once` and `again`. */
    bool revokes;   /* Repeat the source's removals and revocations of users. [MI12] */
    bool restricts; /* Also end the rights and passwords that it has ended. [MI19] */
    bool copies_users;   /* Also copy their other changes. This needs `restricts` and all keys. */
    bool removes_users;  /* With `copies_users`, remove the users that only the target has. */
    bool allows_open;    /* The target may lack the source's mutual TLS. [MI16] */
    uint64_t timeout_ms; /* for one wait of mirror_run or mirror_promote; 0: without end */
    void (*say)(void *context, enum mirror_tone tone, const char *text);
    void (*progress)(void *context, const struct mirror_counts *counts); /* after each page */
    bool (*is_interrupted)(void *context);
    void *context;
};

struct mirror *mirror_new(const struct mirror_options *options);
void mirror_destroy(struct mirror **mirror);
const char *mirror_error(const struct mirror *mirror);

struct mirror_plan {
    uint64_t source_id, target_id;
    bool overwrites; /* A first copy would replace keys of the target, so ask first. */
};

/* Check both clusters, and change nothing. mirror_count and mirror_run come after this. */
kv_status mirror_plan(struct mirror *mirror, struct mirror_plan *ret);

/* Count what a first copy would change. */
kv_status mirror_count(struct mirror *mirror, struct mirror_counts *ret);

/* Copy and follow. KV_OK, and *ret, come only with `once`. */
kv_status mirror_run(struct mirror *mirror, struct mirror_facts *ret);

/* Call `each` for every prefix that the target has mirrored. Its arguments last for the call. */
typedef void mirror_visitor(void *context, kv_slice prefix, const struct mirror_facts *facts);
kv_status mirror_list(struct mirror *mirror, mirror_visitor *each, void *context);

/* Describe the copy that mirror_promote would promote, or fail as it would.
 * KV_NOT_FOUND: the prefix has no mirror. */
kv_status mirror_check_promotion(struct mirror *mirror, struct mirror_facts *ret);

/* End the mirror, and let clients write. It needs no source, and may be repeated. */
kv_status mirror_promote(struct mirror *mirror, struct mirror_facts *ret);

/* [MR3] Call this before and after ending a mirror's freeze. After KV_OK, no batch that is on its
 * way takes effect. On a disk without room for the mark, it deletes the position, and says so. */
kv_status mirror_fence(struct mirror *mirror);

/* ---- These need only the target's client, whose kv_client_error says why one has failed. ---- */

/* The texts are printable, and last for the call. */
struct mirror_difference {
    const char *kind, *name, *why;
    const char *command; /* This mends it at the target, in bash. NULL: no command is safe. */
};
typedef void mirror_difference_visitor(void *context, const struct mirror_difference *difference);

enum mirror_scope {
    MIRROR_EVERYTHING,
    MIRROR_LEFTOVERS /* only users that an ended mirror has left different [MI13] */
};

/* Compare the target's present users and settings with those that the mirror last saw at the
 * source. This needs an admin, and facts with `compared_us`. */
kv_status mirror_differences(kv_client *target, kv_slice prefix, enum mirror_scope scope,
                             mirror_difference_visitor *each, void *context);

/* Accept the MIRROR_LEFTOVERS of a mirror that has ended, so that there are none any more. */
kv_status mirror_dismiss(kv_client *target, kv_slice prefix);

/* Return the Unix time at which a mirror that has ended was marked so, or 0 after a failure. */
uint64_t mirror_ended_us(kv_client *target, kv_slice prefix);

#endif
