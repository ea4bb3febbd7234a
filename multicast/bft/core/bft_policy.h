/* SPDX-License-Identifier: Apache-2.0 */
/* bft_policy: the operator's settings and the replicated clock, which replicas keep beside the
 * application's data [rules 22, 23, 28, 29 of docs/internals/protocol/bft.md]. Values; pure. */
#ifndef KV_BFT_POLICY_H
#define KV_BFT_POLICY_H

#include "multicast/bft/core/bft_list.h"

/* The versions that replicas report. Those of release 0.2 report none. */
#define BFT_VERSION_UNNAMED  1 /* [bft.md, rule 24] the certificate does not name the replica */
#define BFT_VERSION_SETTINGS 2 /* releases 0.3 to 0.10 */
#define BFT_VERSION          3

/* [bft.md, rule 41] Settings with this `issued_us` begin version 3. They cannot have a new field,
 * because released programs parse them strictly. */
#define BFT_BEGINS_VERSION_3 3

/* The first byte of an entry. CONFIG is followed by a list and POLICY by settings. PACKETS has the
 * leader's clock and packets; PLANNED has the leader's plan for procedure calls between the two. */
enum { BFT_ENTRY_PACKETS = 1, BFT_ENTRY_CONFIG = 2, BFT_ENTRY_POLICY = 3, BFT_ENTRY_PLANNED = 4 };

/* As in an ordinary cluster. */
#define BFT_MODULES_MAX 16
#define BFT_THREADS_MAX 8

/* [bft.md, rule 27] Beyond a second, rule 7 replaces the leader first. */
#define BFT_DELAY_MS_DEFAULT 100
#define BFT_DELAY_MS_MAX     1000

/* [bft.md, rule 28] The time between two ticks. [rule 30] Every lifetime gets one more tick,
 * because the first may come at once. From version 3 on it gets two, because the clock may also
 * gain one. */
#define BFT_TICK_US 400000

enum bft_mode { BFT_MODE_ORDER, BFT_MODE_DECLARED, BFT_MODE_TURNS, BFT_MODE_AUTO };

struct bft_policy {
    uint64_t serial;    /* rises; 0: the service has no settings yet */
    uint64_t issued_us; /* since 1970; or 0, or BFT_BEGINS_VERSION_3 */
    uint32_t delay_ms;
    uint32_t mode;    /* enum bft_mode */
    uint32_t threads; /* 0: the leader chooses */
    uint32_t module_count;
    bft_digest modules[BFT_MODULES_MAX]; /* hashes of the procedure files, then zeros */
    bft_signature signature;
};

struct bft_clock {
    uint64_t ticks;
    uint64_t unix_us; /* never ahead of every correct clock */
    uint32_t epoch,
        voters; /* a bit for each replica of that epoch that has voted for the next tick */
    uint64_t readings_us[BFT_REPLICAS_MAX];
};

/* Replicated state. It is all zero, and no part of a checkpoint, until the first settings. */
struct bft_shared {
    struct bft_policy policy;
    struct bft_clock clock;
    bool suspended;     /* [bft.md, rule 34] procedure calls fail until the next settings */
    bool has_version_3; /* [bft.md, rule 41] the settings have begun version 3 */
    /* [bft.md, rule 29] procedures have come, and the clock has not been read since */
    bool awaits_tick;
};

/* "A tick's time has passed since I executed tick number `ticks`." */
struct bft_vote {
    uint64_t epoch, ticks, unix_us;
};

void bft_code_policy(struct coder *coder, struct bft_policy *policy);
void bft_code_shared(struct coder *coder, struct bft_shared *shared);

void bft_policy_sign(const struct bft_crypto *crypto, const bft_secret *secret,
                     struct bft_policy *policy);
bool bft_policy_is_signed(const struct bft_trust *trust, const struct bft_policy *policy);

/* Return whether two settings differ only in serial, time and signature. */
bool bft_policy_is_like(const struct bft_policy *a, const struct bft_policy *b);

/* The settings in the body of an entry; false: it has none that the operator has signed. */
bool bft_policy_of(const struct bft_trust *trust, kv_slice body, struct bft_policy *ret);

/* Execute such an entry; false: it has no effect. */
bool bft_shared_configure(struct bft_shared *shared, const struct bft_trust *trust, kv_slice body);

/* [bft.md, rule 28] When a replica may vote, if it sees the current tick for the first time at
 * `now`. `previous_us` is the result for the tick just before, or UINT64_MAX if it has none. */
uint64_t bft_vote_due_us(const struct bft_shared *shared, uint64_t previous_us, uint64_t now_us);

/* A vote travels as the instance of a packet without calls. The packet's key is the voter's, and
 * its signature is that of a REPORT with this mark. */
bft_digest bft_vote_pack(struct bft_vote vote);
struct bft_position bft_vote_mark(const struct bft_crypto *crypto, bft_digest packed);

/* The replica of this list that has signed the vote in the list's epoch, or BFT_NOBODY. */
uint32_t bft_voter(const struct bft_trust *trust, const struct bft_list *list,
                   const bft_public_key *key, bft_digest packed, const bft_signature *signature);

/* Execute that replica's vote; true: it completes a tick. */
bool bft_clock_count(struct bft_clock *clock, const struct bft_list *list, uint32_t voter,
                     bft_digest packed);

#endif
