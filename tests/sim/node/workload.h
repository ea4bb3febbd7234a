/* SPDX-License-Identifier: Apache-2.0 */
/* workload: what clients ask of the real library, and the checks that need no history.
 *
 * Keys belong to an era, and a new era begins after some operations. So the history of a key stays
 * short enough to check, and old keys are never written again, which shows any loss. */
#ifndef KV_SIM_NODE_WORKLOAD_H
#define KV_SIM_NODE_WORKLOAD_H

#include "client/lib/kv.h"
#include "tests/sim/node/world.h"

#define WORKLOAD_ERAS_MAX 256

/* The keys of an era are named "ERA.LETTER". */
#define WORKLOAD_LETTERS "rstuanbl"

/* Brisk steps also write keys with so many numbered tags. */
#define WORKLOAD_TAGS 4
#define WORKLOAD_TAG  "{g%u}"

extern struct workload {
    uint32_t first_era, era;       /* earlier ones were given up by a restore */
    uint32_t asked;                /* operations so far */
    uint64_t enabled;              /* kinds of operations */
    bool calls;                    /* the workload's procedure is in use */
    uint32_t first_tagged, tagged; /* the numbers of the tagged keys that are not yet read back */
    bool is_reset[WORKLOAD_ERAS_MAX]; /* the operator may have set back the era's counter */
} workload;

void workload_draw(void);

/* Run one to four random operations at once, until all have completed. */
void workload_step(kv_client *client);

/* Run a few operations at once that wait for no lock or timer. One creates a tagged key. */
void workload_step_briskly(kv_client *client);

/* Read the tagged keys that were created since the last call. */
void workload_read_tagged(kv_client *client);

/* Read the keys of all eras by one scan. */
void workload_scan_all(kv_client *client);

/* Set ret[b] for the buckets of the keys that are in use now, or soon. */
void workload_mark_buckets(const struct wire_homes *homes, bool ret[KV_BUCKETS]);

/* Write, read and scan keys on all partitions. Returns what has failed, or NULL. */
const char *workload_probe(kv_client *client);

/* In a healthy cluster, every kind of command has to succeed on these two keys, which nobody else
 * uses. Keys between them are deleted. `when` describes the situation, for the report. */
void workload_try_every_command(kv_bytes low, kv_bytes high, const char *when);

/* Read every key of the span's eras, as if within that span; or with `now`, when it happens. */
void workload_read_all(kv_client *client, const struct clients_span *span, bool now);

/* A watch sees each counter rise in steps of one, except across a gap. Zero is a new watcher. */
struct workload_watcher {
    int64_t seen[WORKLOAD_ERAS_MAX];
    uint32_t gaps;
    uint32_t opened_era; /* all writes of later eras have begun after the watch was opened */
};

void workload_on_change(struct workload_watcher *watcher, const kv_change *change);

/* Return whether the watcher has seen the last change of each counter of which it has seen any. */
bool workload_has_seen_all(const struct workload_watcher *watcher, kv_client *client);

#endif
