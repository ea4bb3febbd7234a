/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_policy: the operator's settings and the replicated clock, which replicas keep beside the
 * application's data [rules 22, 23, 28, 29 of docs/protocol/sealed.md]. Values; pure. */
#ifndef KV_SEALED_SEALED_POLICY_H
#define KV_SEALED_SEALED_POLICY_H

#include "multicast/bft/sealed/sealed_list.h"

/* What a replica reports that supports settings. Those of release 0.2 report nothing. */
#define SEALED_VERSION 2

/* The first byte of an entry. CONFIG is followed by a list and POLICY by settings. PACKETS has the
 * leader's clock and packets; PLANNED has the leader's plan for procedure calls between the two. */
enum {
    SEALED_ENTRY_PACKETS = 1,
    SEALED_ENTRY_CONFIG = 2,
    SEALED_ENTRY_POLICY = 3,
    SEALED_ENTRY_PLANNED = 4
};

/* As in an ordinary cluster. */
#define SEALED_MODULES_MAX 16
#define SEALED_THREADS_MAX 8

/* [rule 27] Beyond a second, rule 7 replaces the leader first. */
#define SEALED_DELAY_MS_DEFAULT 100
#define SEALED_DELAY_MS_MAX     1000

/* [rule 28] The least time between two ticks. The state machine adds this much to every lifetime,
 * because the first tick may come at once. */
#define SEALED_TICK_US 400000

enum sealed_mode { SEALED_MODE_ORDER, SEALED_MODE_DECLARED, SEALED_MODE_TURNS, SEALED_MODE_AUTO };

struct sealed_policy {
    uint64_t serial;    /* rises; 0: the service has no settings yet */
    uint64_t issued_us; /* since 1970 */
    uint32_t delay_ms;
    uint32_t mode;    /* enum sealed_mode */
    uint32_t threads; /* 0: the leader chooses */
    uint32_t module_count;
    seal_digest modules[SEALED_MODULES_MAX]; /* of the procedure files; zeros after the last */
    seal_signature signature;
};

struct sealed_clock {
    uint64_t ticks;
    uint64_t unix_us;     /* never ahead of every correct clock */
    uint32_t era, voters; /* a bit for each member of that era that has voted for the next tick */
    uint64_t readings_us[SEALED_MEMBERS_MAX];
};

/* Replicated state. It is all zero, and no part of a checkpoint, until the first settings. */
struct sealed_shared {
    struct sealed_policy policy;
    struct sealed_clock clock;
    bool suspended; /* [rule 34] procedure calls fail until the next settings */
};

/* "A tick's time has passed since I executed tick number `ticks`." */
struct sealed_vote {
    uint64_t era, ticks, unix_us;
};

void sealed_code_policy(struct coder *coder, struct sealed_policy *policy);
void sealed_code_shared(struct coder *coder, struct sealed_shared *shared);

void sealed_policy_sign(const struct seal_crypto *crypto, const seal_secret *secret,
                        struct sealed_policy *policy);
bool sealed_policy_is_signed(const struct sealed_trust *trust, const struct sealed_policy *policy);

/* Whether two settings differ only in serial, time and signature. */
bool sealed_policy_is_like(const struct sealed_policy *a, const struct sealed_policy *b);

/* The settings in the body of an entry; false: it has none that the operator has signed. */
bool sealed_policy_of(const struct sealed_trust *trust, kv_slice body, struct sealed_policy *ret);

/* Execute such an entry; false: it has no effect. */
bool sealed_shared_configure(struct sealed_shared *shared, const struct sealed_trust *trust,
                             kv_slice body);

/* A vote travels as the instance of a packet without calls. The packet's key is the voter's, and its
 * signature is that of a REPORT with this mark. */
seal_digest sealed_vote_pack(struct sealed_vote vote);
struct seal_mark sealed_vote_mark(const struct seal_crypto *crypto, seal_digest packed);

/* The member of this list that has signed the vote in the list's era, or SEALED_NOBODY. */
uint32_t sealed_voter(const struct sealed_trust *trust, const struct sealed_list *list,
                      const seal_key *key, seal_digest packed, const seal_signature *signature);

/* Execute that member's vote; true: it completes a tick. */
bool sealed_clock_count(struct sealed_clock *clock, const struct sealed_list *list, uint32_t voter,
                        seal_digest packed);

#endif
