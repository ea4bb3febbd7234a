/* SPDX-License-Identifier: Apache-2.0 */
/* held: what commands about locks and sessions have in common: above all, a command that runs while kvctl renews one for it. */
#ifndef KVCTL_HELD_H
#define KVCTL_HELD_H

#include "client/kvctl/cli/options.h"
#include "client/kvctl/cli/report.h"
#include "client/format/locks.h"

/* What was taken: "lock" or "session", and what the environment of a command calls its token. */
struct kvctl_kind {
    const char *name, *variable;
};

/* Return --ttl, or its default, which is longer for a job. */
uint32_t kvctl_held_ttl_ms(const struct kvctl_options *options);

/* Refuse the options of a job if there is none. A failure has been reported. */
enum kvctl_exit kvctl_check_job(const struct kvctl_options *options, const char *name);

/* Run words (ending with NULL) with the token in the environment. Signals that reach kvctl reach the command, too; when the lock or session
 * has ended the whole job (job.h) is terminated. *ret_lost: whether it had; that has been reported. Returns the command's exit
 * code, as a shell would tell it. */
int kvctl_run_held(const struct kvctl_options *options, kv_client *client, struct kvctl_kind kind,
                   kv_token token, const char *const *words, bool *ret_lost);

/* Print the token of what was taken for longer than kvctl runs. */
enum kvctl_exit kvctl_print_token(const struct kvctl_options *options, struct kvctl_kind kind,
                                  kv_token token);

/* Print rows to stdout in the form of -o: the table, or the list of the same. Takes both. */
void kvctl_print_rows(const struct kvctl_options *options, struct kvctl_table *table, json_t *list);

/* Ask a question and print its answer; `name`: of the command, for what is told of a failure. */
enum kvctl_exit kvctl_ask(const struct kvctl_options *options, const kv_op *op, const char *name,
                          void (*print)(const struct kvctl_options *options,
                                        const kv_result *result));

#endif
