/* SPDX-License-Identifier: Apache-2.0 */
/* weighing: measures a cluster for client/balance, and tells the operator what comes of it.
 * [docs/operations/balancing.md]
 *
 * The measurements are kept in elastic->weighing, so that an edit which is tried again does not
 * repeat them. A function that returns an exit code has reported its failure. */
#ifndef CLIENT_KVCTL_ADMIN_WEIGHING_H
#define CLIENT_KVCTL_ADMIN_WEIGHING_H

#include "client/kvctl/admin/elastic.h"
#include "client/survey/sizes.h"

enum kvctl_weighing_phase { KVCTL_UNWEIGHED, KVCTL_WEIGHED, KVCTL_UNWEIGHABLE };

struct kvctl_weighing {
    enum kvctl_weighing_phase phase;
    struct balance_facts facts;
    struct balance_memory memory; /* for --every */
    struct survey_meter meter;
    uint64_t weigh_at_us;    /* with --every, the bytes are not weighed again before this */
    const char *why_no_load; /* a fixed text; NULL if the load was measured or is not wanted */
    struct balance_outcome outcome;
    bool has_told_outcome, has_warned_of_room;
};

/* Return whether this invocation may spread by weight. */
bool kvctl_may_weigh(const struct kvctl_elastic *elastic);

/* Measure anew. If that fails in an invocation without the options for weighing, this only
 * warns. */
enum kvctl_exit kvctl_measure(struct kvctl_elastic *elastic);

/* Choose the homes of `wanted` by weight or by number, and then call kvctl_check_room, except in a
 * dry run. This measures, unless that has been done. */
enum kvctl_exit kvctl_spread(struct kvctl_elastic *elastic, struct wire_wanted *wanted);

/* Fail if `wanted` would fill a partition beyond --state-gib-max, and warn if it comes near. */
enum kvctl_exit kvctl_check_room(struct kvctl_elastic *elastic, const struct wire_wanted *wanted);

/* Print the result of a dry run, and call kvctl_check_room. This measures, unless that was done. */
enum kvctl_exit kvctl_show_plan(struct kvctl_elastic *elastic, const struct wire_wanted *wanted);

/* weighing_report.c: these need the phase KVCTL_WEIGHED. The first prints notes on the outcome, and
 * the second the result of a dry run. */
void kvctl_tell_outcome(const struct kvctl_elastic *elastic, const struct wire_wanted *wanted,
                        bool is_by_number);
void kvctl_print_plan(const struct kvctl_elastic *elastic, const struct wire_wanted *wanted);

#endif
