/* SPDX-License-Identifier: Apache-2.0 */
/* world: replicas of a BFT log, some of which lie, their counters and disks, an operator and a
 * network; all from one seed.
 *
 * We check: all that a quorum has attested is on one chain, and honest replicas commit nothing
 *   else; nothing stands behind a CONFIG in its epoch; no false state is taken over, no false
 *   answer believed, no honest replica accused; only the operator's newest settings count; ticks
 *   never outrun a correct clock; a replaced replica is sent no data; and when the network is whole
 *   and the liars fall silent, one more request gets to every honest replica.
 * We break: messages are lost, doubled, reordered, damaged and replayed; links are cut one way;
 *   replicas die between any two writes; counter files are rolled back; liars know everything and
 *   sign what their counters allow, or anything where a machine lies; the attacker moves on with
 *   the epochs. */
#ifndef KV_SIM_BFT_WORLD_H
#define KV_SIM_BFT_WORLD_H

#include "multicast/base/prng.h"
#include "multicast/bft/core/bft.h"
#include "multicast/bft/core/bft_packet.h"

#define WORLD_CHANGES_MAX 3
#define WORLD_ACTORS_MAX  (BFT_REPLICAS_MAX + WORLD_CHANGES_MAX)

/* Requests are bits of a word; the last one is that of the healed world. */
#define WORLD_REQUESTS 64

/* The elements of a buffer. */
#define COUNT(type, buffer) ((buffer).size / sizeof(type))
#define AT(type, buffer, i) (((type *)(void *)(buffer).data)[i])

struct actor {
    struct bft *core; /* NULL: down */
    bool lies, retired;
    uint32_t deaf;  /* to these actors */
    uint32_t joins; /* with this epoch */
    uint32_t steps;
    struct counter counter;
    struct counter_view copies[2]; /* the counter, one and two changes ago */
    /* The actor's disk. */
    struct bft_list first;
    struct kv_buffer records;
    size_t synced;
    struct bft_certificate saved;
    /* The application. Its state is the head, and in `bytes` the requests that were executed. */
    uint64_t executed, frozen;
    struct bft_state state;
    uint64_t waiting;
    kv_instant waiting_since;
    uint64_t ticks; /* that it has seen, and when it may vote; 0: not known */
    uint64_t due_us;
};

/* An entry that somebody has made; the first one stands for the empty log. */
struct made {
    struct bft_position mark;
    size_t parent, at, size;
    uint32_t ends_epoch;
};

/* A message, whose bytes are in world.bytes. */
struct letter {
    uint32_t from, to;
    size_t at, size;
};

struct world {
    struct kv_prng prng;
    bool trace, healed, machine;
    uint32_t loss, crashes, lies, pace; /* per thousand */
    const char *failure;
    kv_instant now;
    struct bft_settings settings;
    bft_secret secret;
    struct bft_list lists[WORLD_CHANGES_MAX + 2]; /* by epoch */
    uint32_t epoch;                               /* to which the operator has seen all come */
    struct kv_buffer config;                      /* that he wants to have ordered */
    uint32_t actor_count, requests;
    struct actor actors[WORLD_ACTORS_MAX];
    struct kv_buffer bytes, letters, made, attestations; /* all that there ever were */
    struct kv_buffer votes, policies;                    /* that a leader may order */
    struct kv_buffer shared; /* after each executed entry, from index 0 */
    uint32_t executed_epoch; /* after the last of those */
    kv_instant ticked; /* the last tick, had each come at least a whole tick after the one before */
    size_t delivered;  /* letters delivered so far */
    size_t chosen;     /* the highest of `made` that a quorum has attested */
};

static inline uint32_t draw(struct world *world, size_t bound)
{
    return (uint32_t)kv_prng_below(&world->prng, bound);
}
static inline bool chance(struct world *world, uint32_t permille)
{
    return !world->healed && draw(world, 1000) < permille;
}
static inline void require(struct world *world, bool good, const char *otherwise)
{
    world->failure = good || world->failure != NULL ? world->failure : otherwise;
}

/* The first byte of a key is the number of its actor, from 1. */
static inline struct actor *actor_of(struct world *world, const struct bft_list *list,
                                     uint32_t replica)
{
    return &world->actors[list->replicas[replica].key.bytes[0] - 1];
}

struct world_totals {
    uint64_t entries, epochs, terms;
};

/* world.c. A run returns what went wrong, or NULL. */
const char *world_run(uint64_t seed, bool machine, bool trace, struct world_totals *totals);
void world_post(struct world *world, const struct actor *from, const struct actor *to,
                kv_slice frame);
size_t world_find(const struct world *world, struct bft_position mark); /* 0: none */
size_t world_make(struct world *world, struct bft_position parent, kv_slice body);
bool world_extends(const struct world *world, size_t upper, size_t lower);
void world_note(struct world *world, const struct actor *actor, struct attestation *attestation);

/* actor.c */
void actor_start(struct world *world, struct actor *actor);
void actor_crash(struct world *world, struct actor *actor);
void actor_hear(struct world *world, struct actor *actor, const struct letter *letter);
void actor_iterate(struct world *world, struct actor *actor);
void actor_offer(struct world *world, struct actor *actor, const struct bft_certificate *image);

/* shared.c: settings and the clock. Appending gives the operator's settings, false: there are none;
 * or some of the votes. */
void shared_issue(struct world *world);
bool shared_append_policy(struct world *world, bool forged, struct kv_buffer *body);
void shared_append_votes(struct world *world, struct kv_buffer *body);
void shared_vote(struct world *world, struct actor *actor);
void shared_lie(struct world *world, struct actor *actor);
void shared_execute(struct world *world, const struct bft_entry *entry);

/* liar.c */
void liar_act(struct world *world, struct actor *actor);

#endif
