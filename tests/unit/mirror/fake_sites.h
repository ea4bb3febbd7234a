/* SPDX-License-Identifier: Apache-2.0 */
/* fake_sites: the libkv of a mirror's test. It is a source and a target with a simulated clock.
 *
 * Any call may meet a random fault. The target checks MR1 to MR3 at each batch, and fails the test.
 * A value is known by its size, and 0 stands for none. A token counts the source's commits. */
#ifndef KV_TESTS_MIRROR_FAKE_SITES_H
#define KV_TESTS_MIRROR_FAKE_SITES_H

#include "client/mirror/mirror_internal.h"
#include "multicast/base/prng.h"

#define PREFIX  "{t}"
#define KEYS    6
#define COMMITS 5

enum fault {
    FAULT_NONE,
    /* A running mirror outlasts these. A call in doubt has taken effect. */
    FAULT_UNAVAILABLE,
    FAULT_IN_DOUBT,
    FAULT_LOCKED,
    FAULT_STALL,
    /* These end it. */
    FAULT_REFUSED,
    FAULT_INTERRUPT,
    FAULT_GAP,
    FAULT_RANGE,
    FAULT_OTHER_DATABASE, /* The prefix gets a key that its narrow history lacks. */
    /* An operator does these at the target, if that has a position. */
    FAULT_PROMOTED,
    FAULT_THAWED,
    FAULT_DELETED,
    FAULTS
};

struct kv_client {
    kv_freeze_kind freeze, shorter_freeze;
};

struct sites {
    uint64_t seed;
    struct kv_prng prng;
    const struct mirror *mirror;
    kv_client source, target;
    size_t states[COMMITS + 1][KEYS]; /* the source after each commit */
    uint32_t committed, watched;
    uint32_t unsettled; /* So many more reports of the source's status allow for a waiting call. */
    size_t copy[KEYS];
    struct kv_buffer position;
    uint64_t now_us, source_clock_us;
    uint32_t allowed, met; /* sets of faults */
    uint32_t odds;         /* One in so many calls meets a fault, but more of them after one. */
    uint32_t calls, faulty_call, pauses;
    bool owes_present;
    bool has_revoked; /* The target has repeated the source's removal of a user. */
};

extern struct sites sites;

#define CHECK(condition) sites_check(condition, #condition)
void sites_check(bool holds, const char *text);

bool sites_have_met(enum fault fault);

/* Do what an operator's fault stands for. Return false if the target's state does not allow it. */
bool sites_operate(enum fault fault);

/* Return the target's position, or zero. */
struct mirror_position sites_position(void);

#endif
