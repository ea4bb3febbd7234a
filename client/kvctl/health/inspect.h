/* SPDX-License-Identifier: Apache-2.0 */
/* inspect: the commands that ask the monitors of the nodes (docs/operations/README.md). On a closed
 * cluster they are for admins.
 *
 * A function that returns an exit code has reported its failure. Inputs are borrowed. */
#ifndef CLIENT_KVCTL_INSPECT_H
#define CLIENT_KVCTL_INSPECT_H

#include "client/kvctl/cli/command.h"
#include "client/kvctl/cli/target.h"
#include "client/survey/survey.h"

/* The `detail` of a command. */
enum kvctl_inspect_act {
    KVCTL_INSPECT_TOP,
    KVCTL_INSPECT_SLOW,
    KVCTL_INSPECT_PROCEDURES,
    KVCTL_INSPECT_LOG,
    KVCTL_INSPECT_DOCTOR,
    KVCTL_INSPECT_UPGRADE,
    KVCTL_INSPECT_COMPACT
};

struct kvctl_inspect {
    const struct kvctl_command *command;
    const struct kvctl_options *options;
    struct kvctl_target target;
    kv_client *client;
    struct survey survey;
};

enum kvctl_exit kvctl_doctor(struct kvctl_inspect *inspect);
enum kvctl_exit kvctl_upgrade(struct kvctl_inspect *inspect);
enum kvctl_exit kvctl_compact(struct kvctl_inspect *inspect);

/* Find the nodes anew, and ask them as survey_ask does. */
enum kvctl_exit kvctl_inspect_ask(struct kvctl_inspect *inspect, uint32_t node, json_t *question);

/* Print an array of objects as a table, with the units that the names of their fields end in. */
void kvctl_print_records(json_t *rows);

/* Add one cell of such a table. */
void kvctl_table_add_field(struct kvctl_table *table, const char *field, const json_t *value);

/* Print the rows as a table, or with -o json as {"result": rows}, and free them. */
void kvctl_print_records_result(const struct kvctl_options *options, json_t *rows);

/* Print the address of each node's status page. */
void kvctl_print_monitors(const kv_cluster_status *status);

#endif
